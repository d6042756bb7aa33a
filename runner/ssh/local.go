package ssh

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"syscall"

	"github.com/pgrun/pgrun/advice"
)

// isLocal reports whether the client stands for this machine, and so has no SSH connection.
func (c *Client) isLocal() bool { return c.conn == nil }

// launchLocalWorker starts the running binary on this machine. Nothing is installed.
func (c *Client) launchLocalWorker(ctx context.Context, self Binary, argv []string) (*Stream, error) {
	path, err := self.For(runtime.GOOS, runtime.GOARCH)
	if err != nil {
		return nil, failedError("", "%w", err)
	}
	hash, err := c.dialer.binaries.fileFor(path).hash()
	if err != nil {
		return nil, failedError("", "%w", err)
	}
	token := newToken()
	argv = slices.Concat([]string{path}, argv, []string{hash, token})
	if c.become {
		argv = slices.Concat([]string{"sudo"}, c.sudoOptions(token), []string{"--"}, argv)
	}
	sudo := &prompter{prompt: token + "%:", password: c.password}
	stream, err := startProcess(sudo, argv)
	switch {
	case errors.Is(err, exec.ErrNotFound):
		return nil, needsRootError("start pgrun as root", "sudo is not installed")
	case err != nil:
		return nil, failedError("", "cannot start the worker on this machine: %w", err)
	}
	if err := c.waitForLocalWorker(ctx, stream, sudo, token); err != nil {
		_ = stream.Close()
		return nil, err
	}
	return stream, nil
}

// waitForLocalWorker reads up to the worker's token, or returns why it does not come.
func (c *Client) waitForLocalWorker(ctx context.Context, stream *Stream, sudo *prompter, token string) error {
	limited, cancel := context.WithTimeout(ctx, c.dialer.limits.start)
	defer cancel()
	stop := context.AfterFunc(limited, func() { _ = stream.Close() })
	defer stop()
	_, output := stream.readAnswer(token)
	if output == nil && stop() {
		sudo.finish()
		return nil
	}
	exit := stream.waitExitCode()
	switch stderr := stream.Stderr(); {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case sudo.finish():
		c.dialer.rejected.Store(c.name, true)
		return wrongPassword()
	case limited.Err() != nil:
		return failedError("sudo may be waiting for DNS or a directory server",
			"the worker did not start on this machine within %s; %s", c.dialer.limits.start, withStderr(output, stderr))
	case c.become && isSudoMessage(stderr):
		return c.explainLocalRefusal(stderr)
	default:
		return failedError("", "the worker on this machine exited with code %d; %s", exit, withStderr(output, stderr))
	}
}

// explainLocalRefusal does not promise that -K helps: sudo also wants a password from a user whom it would refuse.
func (c *Client) explainLocalRefusal(stderr string) error {
	hint := "start pgrun as root, or as a user who may use sudo"
	if !c.password.IsSet() {
		hint = "add -K if your user may use sudo with a password; otherwise " + hint
	}
	return needsRootError(hint, "sudo refused ("+stderr+")")
}

func needsRootError(hint, why string) error {
	name := "the user " + strconv.Itoa(os.Geteuid())
	if u, err := user.Current(); err == nil {
		name = cmp.Or(u.Username, name)
	}
	what := fmt.Errorf("pgrun needs root on this machine, but runs as %s, and %s", name, why)
	return advice.KindFailed.Wrap(sudoError{what}).Hint(advice.Say(hint))
}

// process is a command on this machine.
type process struct {
	in, out *os.File
	exited  chan struct{}
	err     error // set before exited is closed

	closing sync.Once
	closed  chan struct{}
}

// startProcess starts a command in a session of its own. As over SSH it has no terminal then, so neither ^C nor a
// hangup interrupts a step, and sudo leaves the terminal's settings alone.
func startProcess(sudo *prompter, argv []string) (*Stream, error) {
	stdin, in, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer stdin.Close()
	out, stdout, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, in.Close())
	}
	defer stdout.Close()
	p := &process{in: in, out: out, exited: make(chan struct{}), closed: make(chan struct{})}
	sudo.stream = &Stream{session: p, in: in, out: bufio.NewReaderSize(out, 32<<10), errors: &tail{limit: maxTail}}
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, stdout, sudo
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return nil, errors.Join(err, p.Close())
	}
	go func() {
		p.err = cmd.Wait()
		close(p.exited)
	}()
	return sudo.stream, nil
}

// Close ends the command's input and output. A worker then finishes its step, and exits.
func (p *process) Close() error {
	p.closing.Do(func() {
		_, _ = p.in.Close(), p.out.Close() // the input may be closed already
		close(p.closed)
	})
	return nil
}

// Wait waits until the command has exited, or is closed.
func (p *process) Wait() error {
	select {
	case <-p.exited:
		return p.err
	case <-p.closed:
		return os.ErrClosed
	}
}
