package control

import (
	"context"
	"errors"
	"io"
	"os"
	"runtime"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/hostcmd"
	"github.com/pgrun/pgrun/internal/run/local"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/ssh"
	"github.com/pgrun/pgrun/runner/worker"
)

// Remote starts workers over SSH. For a local connection it starts them on this machine, through sudo.
type Remote struct {
	Dialer *ssh.Dialer
	Self   worker.Self
}

// Validate checks a connection without opening it.
func (r Remote) Validate(c inventory.Connection, host string) error {
	return r.Dialer.Validate(c, host)
}

// Open logs in and starts a worker. It uploads the binary if it is missing.
func (r Remote) Open(ctx context.Context, c inventory.Connection, host string) (Stream, error) {
	return r.startBinary(ctx, c, host, worker.Verb)
}

// OpenTunnel is like Open, but starts one end of a platform.Tunnel.
func (r Remote) OpenTunnel(ctx context.Context, c inventory.Connection, host string) (Stream, error) {
	if c.Local && !lacksRoot() {
		return inProcess{}.OpenTunnel(ctx, c, host)
	}
	return r.startBinary(ctx, c, host, hostcmd.TunnelCommand)
}

func (r Remote) startBinary(ctx context.Context, c inventory.Connection, host, subcommand string) (Stream, error) {
	if c.Unreachable != "" {
		return nil, advice.KindUnreachable.Wrap(errors.New(c.Unreachable))
	}
	if !c.Local {
		r.Dialer.HashAhead(r.Self)
	}
	client, err := r.Dialer.Open(ctx, c, host)
	if err != nil {
		return nil, err
	}
	stream, err := client.StartWorker(ctx, r.Self, []string{subcommand})
	if err != nil {
		_ = client.Close()
		return nil, err
	}
	if c.Local {
		return &session{Stream: stream, connection: stream}, nil
	}
	return &session{Stream: stream, connection: client}, nil
}

// session is a worker's stream that owns its connection.
type session struct {
	*ssh.Stream
	connection io.Closer
}

func (s *session) Tail() string { return s.Stderr() }

// Close ends the whole connection. Closing only the channel can block if the
// host reads nothing.
func (s *session) Close() error { return s.connection.Close() }

// lacksRoot reports whether this machine could be a host, but this process cannot act on it as root.
func lacksRoot() bool { return runtime.GOOS == "linux" && os.Geteuid() != 0 }

// rootNeed says whether a worker on this machine has to be root.
type rootNeed int

const (
	rootNever     rootNeed = iota
	rootForBecome          // a task may become another user, if the run reaches it
	rootAlways             // for roles
)

// findRootNeed returns what the run's work on a host needs.
func (p *Plan) findRootNeed(host string) rootNeed {
	if len(p.rolesOf[host]) > 0 {
		return rootAlways
	}
	for key, a := range p.assignments {
		if key.host == host && a.MayBecome() {
			return rootForBecome
		}
	}
	return rootNever
}

// openLocal starts a worker on this machine: in this process, unless only sudo can give it the rights that it needs.
func (r *run) openLocal(ctx context.Context, c inventory.Connection, host string, need rootNeed) (Stream, error) {
	here := inProcess{registry: r.options.Registry}
	remote, canSudo := r.options.Transport.(Remote)
	if need == rootNever || !canSudo || !r.lacksRoot {
		return here.Open(ctx, c, host)
	}
	if c.Local = true; need == rootAlways {
		return remote.Open(ctx, c, host)
	}
	c.Become = nil // this process is the better way to stay the user
	stream, err := remote.Open(ctx, c, host)
	if err == nil || ctx.Err() != nil {
		return stream, err
	}
	r.emitEvent(runner.Event{Event: runner.EventWarning, Host: host}.
		Saying(advice.Format("tasks with become will fail: %s", failureOf(err).Text())))
	return here.Open(ctx, c, host)
}

// inProcess runs the worker in this process.
type inProcess struct{ registry runner.Registry }

func (t inProcess) Open(ctx context.Context, _ inventory.Connection, _ string) (Stream, error) {
	requests, toWorker := io.Pipe()
	fromWorker, replies := io.Pipe()
	host := local.New(local.Options{})
	w := worker.Worker{Registry: t.registry, Host: host, LockPath: worker.LockPath}
	done := make(chan struct{})
	go func() {
		defer close(done)
		err := w.Serve(context.WithoutCancel(ctx), requests, replies)
		_ = replies.CloseWithError(errors.Join(err, io.EOF))
		_ = requests.Close()
		_ = host.Close()
	}()
	return &pipes{out: fromWorker, in: toWorker, done: done, overdue: make(chan struct{})}, nil
}

func (inProcess) OpenTunnel(ctx context.Context, _ inventory.Connection, _ string) (Stream, error) {
	input, toCommand := io.Pipe()
	fromCommand, output := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		hostcmd.ServeTunnel(ctx, input, output)
		_, _ = output.Close(), input.Close()
	}()
	return &pipes{out: fromCommand, in: toCommand, done: done}, nil
}

// pipes is a stream to a worker in this process.
type pipes struct {
	out  *io.PipeReader
	in   *io.PipeWriter
	done <-chan struct{}
	// overdue is closed when Close should no longer wait for the worker.
	overdue chan struct{}
}

func (p *pipes) Read(b []byte) (int, error) { return p.out.Read(b) }

func (p *pipes) Write(b []byte) (int, error) { return p.in.Write(b) }

func (p *pipes) Tail() string { return "" }

// CloseWrite ends the worker's input.
func (p *pipes) CloseWrite() error { return p.in.Close() }

// Close closes the worker's input and waits for the current step. The worker runs inside this process, so exiting
// earlier would interrupt the step.
func (p *pipes) Close() error {
	_ = p.in.Close()
	_ = p.out.Close()
	select {
	case <-p.done:
	case <-p.overdue:
	case <-time.After(maxStepTimeout):
	}
	return nil
}

// abandon lets Close return without waiting for the current step, which is long past its deadline.
func (p *pipes) abandon() {
	if p.overdue != nil {
		close(p.overdue)
	}
}
