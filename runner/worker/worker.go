// Package worker is the part of pgrun that runs on a host. It receives requests
// from a controller, runs the roles and sends back what happened. Over SSH it
// is a process of its own (`pgrun worker`); with --local it runs inside the
// controller, unless it needs sudo.
//
// A worker starts no new step once it is asked to stop, its input ends, or the controller has been silent for Silence.
// It always finishes the current step, then releases the lock and exits. A lost connection, a killed controller or ^C
// therefore never leaves a step half done.
package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/hostcmd"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/run/local"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Silence is how long a controller may send nothing: three ping intervals.
const Silence = 45 * time.Second

var (
	errStopped = advice.KindInterrupted.Wrap(errors.New("the run was stopped"))
	errGone    = advice.KindInterrupted.Wrap(errors.New("the controller is gone"))
)

// Worker serves one controller.
type Worker struct {
	Registry runner.Registry
	Host     modules.Host
	LockPath string
	Login    string              // the login user, who runs tasks without become; "": the user of this process
	Silence  time.Duration       // 0: the constant Silence
	Facts    func() runner.Facts // nil: the facts of this machine

	umask func(int) int // set if the worker has its own process
}

// Serve answers a controller until the controller closes the stream.
func (w Worker) Serve(ctx context.Context, in io.Reader, out io.Writer) error {
	w.Silence = cmp.Or(w.Silence, Silence)
	if w.Facts == nil {
		w.Facts = findFacts
	}
	conn := wire.New[wire.Reply, wire.Request](in, out)
	run, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	box := newOutbox(conn)
	defer box.close()
	s := newSession(w, box)
	defer s.close()

	box.send(wire.Reply{Hello: &wire.Hello{PID: os.Getpid()}})
	requests := make(chan wire.Request, 256)
	ended := make(chan error, 1)
	go func() {
		ended <- w.receiveLoop(conn, box, requests, s, stop)
		close(requests)
	}()
	for {
		select {
		case <-box.gone: // the input of a dead connection may never end
			return errGone
		default:
		}
		select {
		case <-box.gone:
			return errGone
		case request, ok := <-requests:
			if ok {
				s.handleRequest(run, request)
				continue
			}
			if err := <-ended; !errors.Is(err, io.EOF) {
				return err
			}
			return nil
		}
	}
}

// receiveLoop reads frames even while a step runs, so that it can answer pings and a stop takes effect at once.
func (w Worker) receiveLoop(conn *wire.Conn[wire.Reply, wire.Request], box *outbox, requests chan<- wire.Request,
	s *session, stop context.CancelCauseFunc,
) error {
	silence := time.AfterFunc(w.Silence, func() {
		stop(errGone)
		box.abandon()
	})
	defer silence.Stop()
	var pieces wire.Pieces
	for {
		request, err := conn.Receive()
		if err != nil {
			stop(errGone)
			time.AfterFunc(drainTimeout, box.abandon) // the controller may still read the last replies
			return err
		}
		silence.Reset(w.Silence)
		_ = pieces.Take(request.More, &request.Body) // there is no limit
		switch {
		case request.More != nil:
			continue
		case request.Ping:
			box.trySend(wire.Reply{Pong: true})
			continue
		case request.Stop:
			stop(errStopped)
			continue
		case request.Left != nil:
			s.left.Store(&request.Left)
			continue
		case s.answers.accept(request):
			continue
		}
		select {
		case requests <- request:
		default:
			stop(errGone)
			return fmt.Errorf("%w: too many requests are queued, which a pgrun controller never causes", wire.ErrFrame)
		}
	}
}

// Verb is the subcommand that makes the binary a worker.
const Verb = "worker"

// Self represents this binary as a worker. The controller's options require a Self, and only Hook returns one. This
// ensures that every program that builds a controller calls Hook.
type Self struct{ executable string }

// Hook must be called on the first line of main. If the process was started as a worker, Hook serves the controller and
// exits. If a host's service started it to run a helper command, Hook runs that command and exits. Otherwise it returns
// the binary's Self.
//
// Hook also protects the process's memory, which will hold all secrets of the run, from core dumps and from other
// processes of the same user.
func Hook(registry runner.Registry) Self {
	if len(os.Args) > 1 && os.Args[1] == helper.Prefix {
		os.Exit(hostcmd.Main(context.Background(), os.Args[2:], helper.Stdio{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}))
	}
	if err := hardenProcess(); err != nil {
		fmt.Fprintln(os.Stderr, "pgrun:", err)
		os.Exit(1)
	}
	if len(os.Args) > 1 && (os.Args[1] == Verb || os.Args[1] == hostcmd.TunnelCommand) {
		os.Exit(serveStdio(registry, os.Args[1], os.Args[2:]))
	}
	executable, err := os.Executable()
	if err != nil {
		executable = os.Args[0]
	}
	if resolved, err := filepath.EvalSymlinks(executable); err == nil {
		executable = resolved
	}
	return Self{executable: executable}
}

// For returns the path of the pgrun binary for a platform: either the running binary, or the file pgrun-<os>-<arch> in
// the same directory.
func (s Self) For(goos, goarch string) (string, error) {
	if goos == runtime.GOOS && goarch == runtime.GOARCH {
		return s.executable, nil
	}
	path := filepath.Join(filepath.Dir(s.executable), fmt.Sprintf("pgrun-%s-%s", goos, goarch))
	this := thisBuild()
	if _, err := os.Stat(path); err != nil {
		return "", fmt.Errorf("the host is %s/%s, but this pgrun is built for %s/%s: put a binary for the host's platform "+
			"at %s; take it from the same release, or build it: %s",
			goos, goarch, runtime.GOOS, runtime.GOARCH, path, howToBuild(this, goos, goarch, path))
	}
	if err := checkOwnership(path); err != nil {
		return "", err
	}
	if other := otherVersion(this, path); other != "" {
		return "", fmt.Errorf("%s has version %s, but this pgrun is %s: take that binary from the same release, or "+
			"build it: %s",
			path, other, versionOf(this), howToBuild(this, goos, goarch, path))
	}
	return path, nil
}

// serveStdio prints the controller's token, which marks the end of any login output, and then serves the controller on
// stdin and stdout. args are the expected hash of this binary and the token.
func serveStdio(registry runner.Registry, subcommand string, args []string) int {
	if len(args) != 2 {
		fmt.Fprintln(os.Stderr, "pgrun worker is an internal command: it is started by pgrun itself, on the hosts of a run")
		return 4
	}
	// Catch these signals and discard them. With signal.Ignore, child processes would ignore them too.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE, syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM)
	syscall.Umask(0o022)    // override the umask of the login shell
	debug.SetGCPercent(300) // the heap is small; by default, GC took a tenth of the time of a run that changed nothing
	if err := verifyHash("/proc/self/exe", args[0]); err != nil {
		fmt.Fprintln(os.Stderr, "pgrun worker:", err)
		return 1
	}
	fmt.Printf("\n%s\n", args[1])
	if subcommand == hostcmd.TunnelCommand {
		return hostcmd.ServeTunnel(context.Background(), os.Stdin, os.Stdout)
	}
	host := local.New(local.Options{})
	defer host.Close()
	w := Worker{Registry: registry, Host: host, LockPath: LockPath, Login: os.Getenv("SUDO_USER"), umask: syscall.Umask}
	frames := os.Stdout
	os.Stdout = os.Stderr // what a role prints must not break a frame
	if err := w.Serve(context.Background(), os.Stdin, frames); err != nil {
		fmt.Fprintln(os.Stderr, "pgrun worker:", err)
		return 1
	}
	return 0
}
