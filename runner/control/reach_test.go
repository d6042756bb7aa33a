package control

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// firewallRole is a role with a step that asks for a new connection.
type firewallRole struct{ lab func() *lab }

func (g *firewallRole) Validate(*runner.View) {}

func (g *firewallRole) Apply(ctx context.Context, t *runner.Target) error {
	return t.Ensure(ctx, modules.Always("firewall", modules.Change{Apply: func(ctx context.Context, _ modules.Host) error {
		said := "reached"
		if err := t.Reach(ctx); err != nil {
			said = err.Error()
		}
		g.lab().note(said)
		return nil
	}}))
}

// second answers the first connection of a host as the lab does, and then fails.
type second struct {
	*lab
	opened atomic.Int32
	err    error
}

func (s *second) Open(ctx context.Context, c inventory.Connection, host string) (Stream, error) {
	if s.opened.Add(1) > 1 && s.err != nil {
		return nil, s.err
	}
	return s.lab.Open(ctx, c, host)
}

func TestANewConnectionProvesThatTheHostIsReached(t *testing.T) {
	const play = "- {hosts: all, roles: [walled]}\n"
	for want, err := range map[string]error{"reached": nil, "no route to host": errors.New("no route to host")} {
		l := newLab(t)
		l.more = runner.Registry{{Name: "walled", New: func() runner.Role { return &firewallRole{l.self} }}}
		transport := &second{lab: l, err: err}
		summary, problems := l.run(oneHost, play, func(o *Options) { o.Transport = transport })
		if problems != "" || !summary.OK() || !slices.Equal(l.log, []string{want}) || transport.opened.Load() != 2 {
			t.Errorf("%s: %s %+v %q after %d connections", want, problems, summary, l.log, transport.opened.Load())
		}
	}
}

func TestRequestsForConnectionsAreBounded(t *testing.T) {
	l := newLab(t)
	summary, _ := l.run(oneHost, onePlay, func(o *Options) {
		first := atomic.Bool{}
		o.Transport = fakeTransport(func(h fakeWorker) {
			if first.Swap(true) { // a connection that was asked for
				return
			}
			h.completeSetup()
			for range maxReachRequests + 1 {
				h.writeLine(requestFrame(wire.AskReach, ""))
			}
			h.readUntil("never")
		})
	})
	if last := l.events[len(l.events)-1]; summary.OK() || last.Failure == nil || !strings.Contains(last.Failure.Error(),
		"more than 20 requests for a new connection") {
		t.Errorf("%+v, told %+v", summary, last.Failure)
	}
}
