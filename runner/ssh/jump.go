package ssh

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"

	"golang.org/x/crypto/ssh"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/run/openssh"
)

// jumpHosts holds the connections to jump hosts. All hosts behind the same chain of jump hosts share one connection.
type jumpHosts struct {
	mu     sync.Mutex
	closed bool
	open   map[string]*jump
}

type jump struct {
	ready  chan struct{}
	client *ssh.Client
	err    error
}

// lastJumpHost returns the connection to the last jump host on the way to t, or nil if t is dialled directly. It also
// returns a key for the sshd, which the caller uses to limit concurrent logins (MaxStartups).
func (d *Dialer) lastJumpHost(ctx context.Context, t *openssh.Target) (client *ssh.Client, server string, err error) {
	if len(t.Via) == 0 {
		return nil, t.Address(), nil
	}
	last := *t.Via[len(t.Via)-1]
	last.Via = t.Via[:len(t.Via)-1]
	client, err = d.jumpHost(ctx, lists.Join(t.Via, " ", func(hop *openssh.Target) string { return hop.String() }), &last)
	if err != nil {
		return nil, "", blameJumpHost(last.Alias, err)
	}
	return client, "through " + last.Address(), nil
}

// jumpError is the failure to reach a jump host.
type jumpError struct {
	alias string
	cause error
}

func (e *jumpError) Error() string { return fmt.Sprintf("jump host %s: %v", e.alias, e.cause) }

func (e *jumpError) Unwrap() error { return e.cause }

// blameJumpHost names the jump host in a failure, unless an earlier one of the chain has failed.
func blameJumpHost(alias string, err error) error {
	typed, isFailure := errors.AsType[*advice.Problem](err)
	if _, isBlamed := errors.AsType[*jumpError](err); isBlamed || !isFailure {
		return err
	}
	return typed.Kind.Wrap(&jumpError{alias, typed.Cause}).Hint(typed.Advice())
}

var errJumpEnded = errors.New("the connection to the jump host has ended")

// dialThrough connects to address through a jump host. It gives up when the jump host's connection ends, because
// x/crypto/ssh could otherwise wait forever.
func dialThrough(ctx context.Context, jump *ssh.Client, address string) (net.Conn, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		_ = jump.Wait()
		cancel(errJumpEnded)
	}()
	conn, err := jump.DialContext(ctx, "tcp", address)
	if errors.Is(err, context.Canceled) {
		return nil, context.Cause(ctx)
	}
	return conn, err
}

// jumpHost returns the connection to a jump host, opening it if needed. Many hosts share the connection, so canceling
// ctx does not abort the dial.
func (d *Dialer) jumpHost(ctx context.Context, chain string, t *openssh.Target) (*ssh.Client, error) {
	j := d.jumpHosts.getOrOpen(chain, func(j *jump) {
		j.client, j.err = d.connectWithRetry(context.WithoutCancel(ctx), t)
	})
	select {
	case <-j.ready:
		return j.client, j.err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

func (p *jumpHosts) getOrOpen(chain string, open func(*jump)) *jump {
	p.mu.Lock()
	defer p.mu.Unlock()
	if found, ok := p.open[chain]; ok {
		return found
	}
	if p.open == nil {
		p.open = map[string]*jump{}
	}
	j := &jump{ready: make(chan struct{})}
	p.open[chain] = j
	go func() {
		open(j)
		close(j.ready)
		if j.err == nil {
			if p.isClosed() {
				j.client.Close()
			}
			_ = j.client.Wait()
		}
		p.remove(chain, j)
	}()
	return j
}

// remove removes a connection that has ended, so that the next host opens it
// again.
func (p *jumpHosts) remove(chain string, j *jump) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open[chain] == j {
		delete(p.open, chain)
	}
}

func (p *jumpHosts) isClosed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.closed
}

func (p *jumpHosts) close() {
	p.mu.Lock()
	p.closed = true
	list := slices.Collect(maps.Values(p.open))
	p.mu.Unlock()
	for _, j := range list {
		select {
		case <-j.ready:
			if j.client != nil {
				j.client.Close()
			}
		default: // getOrOpen closes it once it is open
		}
	}
}
