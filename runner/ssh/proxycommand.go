package ssh

import (
	"cmp"
	"errors"
	"net"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/run/openssh"
)

// The delays between closing a ProxyCommand's input and sending it SIGTERM and SIGKILL.
const (
	proxyTerm = 250 * time.Millisecond
	proxyKill = 2 * time.Second
)

// proxyConn is a connection through the standard input and output of a ProxyCommand.
type proxyConn struct {
	command  *exec.Cmd
	from, to *os.File
	stderr   tail
	end      sync.Once
}

// startProxy runs a command as OpenSSH does: by the user's shell, with exec.
func startProxy(command string) (*proxyConn, error) {
	from, stdout, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer stdout.Close()
	stdin, to, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, from.Close())
	}
	defer stdin.Close()
	c := &proxyConn{from: from, to: to, stderr: tail{limit: 2048}}
	c.command = exec.Command(cmp.Or(os.Getenv("SHELL"), "/bin/sh"), "-c", "exec "+command)
	c.command.Stdin, c.command.Stdout, c.command.Stderr = stdin, stdout, &c.stderr
	c.command.WaitDelay = proxyTerm // its children may keep stderr open
	// Keep Ctrl-C from reaching the command: running steps need the connection in order to finish.
	c.command.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := c.command.Start(); err != nil {
		return nil, errors.Join(err, from.Close(), to.Close())
	}
	return c, nil
}

func (c *proxyConn) Read(p []byte) (int, error)  { return c.from.Read(p) }
func (c *proxyConn) Write(p []byte) (int, error) { return c.to.Write(p) }

// Close ends the command and its children, and waits for it.
func (c *proxyConn) Close() error {
	c.end.Do(func() {
		_, _ = c.to.Close(), c.from.Close() // pipes have nothing to flush
		signal := func(s syscall.Signal) { _ = syscall.Kill(-c.command.Process.Pid, s) }
		defer time.AfterFunc(proxyTerm, func() { signal(syscall.SIGTERM) }).Stop()
		defer time.AfterFunc(proxyKill, func() { signal(syscall.SIGKILL) }).Stop()
		_ = c.command.Wait() // explainError reports the exit status
		signal(syscall.SIGTERM)
	})
	return nil
}

// explainError adds the command's stderr to a handshake error. If the command itself failed, the connection is not
// retried, because the command would only fail again.
func (c *proxyConn) explainError(t *openssh.Target, cut bool, err error) (bool, error) {
	if _, unconnected := errors.AsType[*connectError](err); !unconnected {
		return cut, err
	}
	const hint = "try the command in a shell: it must print the server's SSH-2.0 line, and must not prompt"
	output := toPrintable(c.stderr.String())
	if output != "" {
		output = ": " + output
	}
	if code := c.command.ProcessState.ExitCode(); cut && code > 0 {
		return false, noConnection(hint, "ProxyCommand %q exited with code %d%s", t.Command, code, output)
	}
	return cut, noConnection(hint, "%w, through ProxyCommand %q%s", errors.Unwrap(err), t.Command, output)
}

func (c *proxyConn) SetReadDeadline(t time.Time) error  { return c.from.SetReadDeadline(t) }
func (c *proxyConn) SetWriteDeadline(t time.Time) error { return c.to.SetWriteDeadline(t) }
func (c *proxyConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// LocalAddr returns a placeholder, because a ProxyCommand connection has no TCP address.
func (c *proxyConn) LocalAddr() net.Addr  { return &net.TCPAddr{IP: net.IPv4zero} }
func (c *proxyConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4zero} }

// dialProxy starts the ProxyCommand of a host.
func dialProxy(t *openssh.Target) (net.Conn, error) {
	c, err := startProxy(t.Command)
	if err != nil {
		return nil, unreachableError("check the SHELL environment variable", "cannot start ProxyCommand %q: %w",
			t.Command, err)
	}
	return c, nil
}
