package ssh

import (
	"cmp"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/run/openssh"
	"github.com/pgrun/pgrun/modules"
)

// connectWithRetry opens a connection. It retries if a busy sshd closes the connection before presenting its host key
// (MaxStartups).
//
// Bounded: by its number of tries.
func (d *Dialer) connectWithRetry(ctx context.Context, t *openssh.Target) (*ssh.Client, error) {
	wait := d.limits.retry
	for try := 1; ; try++ {
		client, cut, err := d.connectOnce(ctx, t)
		if err == nil || !d.shouldRetry(t, try, cut, err) {
			return client, err
		}
		if err := modules.Pause(ctx, wait/2+rand.N(wait)); err != nil {
			return nil, err
		}
		wait = min(2*wait, d.limits.maxRetryWait)
	}
}

// shouldRetry reports whether to try again. It retries if the server closed the connection early, or if the host was
// unreachable and ansible_ssh_retries allows another attempt.
func (d *Dialer) shouldRetry(t *openssh.Target, try int, cut bool, err error) bool {
	if cut {
		return try < max(d.limits.retries, t.Retries+1)
	}
	var unconnected *connectError
	return errors.As(err, &unconnected) && try <= t.Retries
}

// connectOnce makes one connection attempt. The result cut is true if the server closed the connection before
// presenting its host key.
func (d *Dialer) connectOnce(ctx context.Context, t *openssh.Target) (client *ssh.Client, cut bool, err error) {
	// Connect to the jump host before taking a slot, because its login needs a slot too.
	through, server, err := d.lastJumpHost(ctx, t)
	if err != nil {
		return nil, false, err
	}
	release, err := d.perServer.acquire(ctx, server)
	if err != nil {
		return nil, false, err
	}
	defer release()
	raw, err := d.dialTransport(ctx, t, through)
	if err != nil {
		return nil, errors.Is(err, syscall.ECONNRESET), err
	}
	client, cut, err = d.runHandshake(ctx, raw, t)
	if err != nil {
		raw.Close()
		if proxy, ok := raw.(*proxyConn); ok {
			cut, err = proxy.explainError(t, cut, err)
		}
		return nil, cut, err
	}
	go keepAlive(client, d.limits)
	return client, false, nil
}

// dialTransport connects to the host's port directly, through a jump host or through a ProxyCommand.
func (d *Dialer) dialTransport(ctx context.Context, t *openssh.Target, through *ssh.Client) (net.Conn, error) {
	if t.Command != "" {
		return dialProxy(t)
	}
	limit := cmp.Or(t.ConnectTimeout, d.options.ConnectTimeout, d.limits.dial)
	var raw net.Conn
	var err error
	if through != nil {
		dialCtx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		raw, err = dialThrough(dialCtx, through, t.Address())
	} else {
		raw, err = d.dialDirectly(ctx, t, limit)
	}
	if err == nil {
		return raw, nil
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return nil, dialError(t, err, limit)
}

// dialDirectly connects to a host's port. The limit begins with the first packet, so that a short one does not fail
// because of a slow name server.
func (d *Dialer) dialDirectly(ctx context.Context, t *openssh.Target, limit time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	startTimer := sync.OnceFunc(func() { time.AfterFunc(limit, func() { cancel(context.DeadlineExceeded) }) })
	dialer := net.Dialer{
		Timeout: cmp.Or(t.ConnectTimeout, d.limits.dial),
		Control: func(network, address string, c syscall.RawConn) error {
			startTimer()
			return setUserTimeout(d.limits.silence)(network, address, c)
		},
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: d.limits.keepalive, Interval: d.limits.keepalive, Count: 3},
	}
	raw, err := dialer.DialContext(ctx, "tcp", t.Address())
	if errors.Is(err, context.Canceled) {
		return nil, context.Cause(ctx)
	}
	return raw, err
}

// dialError returns the error for a port that could not be reached.
func dialError(t *openssh.Target, err error, limit time.Duration) *advice.Problem {
	var dns *net.DNSError
	var refused *ssh.OpenChannelError
	switch {
	case errors.As(err, &refused):
		via := t.Via[len(t.Via)-1]
		hint := "check from the jump host that the address is right and sshd runs there"
		if refused.Reason == ssh.Prohibited {
			hint = "the jump host's sshd needs AllowTcpForwarding yes (or local) for " + via.User
		}
		return unreachableError(hint, "jump host %s did not connect to %s: %s", via, t.Address(),
			toPrintable(refused.Message))
	case errors.As(err, &dns):
		return noConnection("set ansible_host to an address, or correct the name",
			"the name %q cannot be resolved: %w", t.Host, err)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return noConnection("check that the host is up and that no firewall drops the port; -o ConnectTimeout changes the limit",
			"%s did not respond within %s", t.Address(), limit)
	case errors.Is(err, syscall.ECONNREFUSED):
		return noConnection("check that sshd runs there and that ansible_port is right",
			"%s refused the connection", t.Address())
	}
	return noConnection("", "cannot connect to %s: %w", t.Address(), err)
}

// isClosedByPeer reports whether an error means that the other side closed the
// connection.
func isClosedByPeer(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// keepAlive sends keepalive requests until the connection ends, and closes a connection that has been silent for too
// long. Any reply counts.
func keepAlive(client *ssh.Client, l limits) {
	ended := make(chan struct{})
	go func() {
		_ = client.Wait() // readers and writers get the same error
		close(ended)
	}()
	timer := time.NewTimer(l.keepalive)
	defer timer.Stop()
	for {
		select {
		case <-ended:
			return
		case <-timer.C:
		}
		answered := make(chan error, 1)
		go func() {
			_, _, err := client.SendRequest("keepalive@openssh.com", true, nil)
			answered <- err
		}()
		timer.Reset(l.silence)
		select {
		case <-ended:
			return
		case err := <-answered:
			if err != nil {
				client.Close()
				return
			}
		case <-timer.C:
			client.Close()
			return
		}
		timer.Reset(l.keepalive)
	}
}
