package control

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const pooled = `
all:
  hosts: {db1: {ansible_host: 10.0.0.1}, lb1: {ansible_host: 10.0.0.2}, lb2: {ansible_host: 10.0.0.3}}
  children: {servers: {hosts: {db1: {}}}, poolers: {hosts: {lb1: {}, lb2: {}}}}
`

// server is a role with a step that interrupts the leader.
type server struct{ lab func() *lab }

func (s *server) Validate(*runner.View) {}

func (s *server) Claims(*runner.View) runner.Claims { return runner.Claims{AsksToHold: true} }

func (s *server) Apply(ctx context.Context, t *runner.Target) error {
	return t.Ensure(ctx, modules.Always("switchover", modules.Change{Apply: func(step context.Context, _ modules.Host) error {
		release, err := t.Hold(step)
		if err != nil {
			s.lab().note("not held: " + err.Error())
		}
		if s.lab().stop != nil {
			close(s.lab().stop)
			<-ctx.Done() // the step itself continues
		}
		s.lab().note("db1 hands over")
		return release(step)
	}}))
}

// pooler is a role that can pause clients.
type pooler struct {
	lab   func() *lab
	fails error
}

func (p *pooler) Validate(*runner.View) {}

func (p *pooler) Apply(context.Context, *runner.Target) error { return nil }

func (p *pooler) Claims(*runner.View) runner.Claims { return runner.Claims{Holds: true} }

func (p *pooler) Actions() []runner.Action {
	action := func(name string) runner.Action {
		return runner.Action{Name: name, Do: func(ctx context.Context, t *runner.Target) error {
			return t.Ensure(ctx, modules.Always(name, modules.Change{Waits: true, Apply: func(context.Context, modules.Host) error {
				p.lab().note(t.Host.Name + " " + name)
				return p.fails
			}}))
		}}
	}
	return []runner.Action{action(platform.ActionHold), action(platform.ActionRelease)}
}

// bystander is a role that has nothing to do with clients.
type bystander struct{}

func (*bystander) Validate(*runner.View) {}

func (*bystander) Apply(context.Context, *runner.Target) error { return nil }

func (l *lab) addPoolers(fails error) {
	l.more = runner.Registry{
		{Name: "pooler", Group: "poolers", New: func() runner.Role { return &pooler{l.self, fails} }},
		{Name: "bystander", Group: "poolers", New: func() runner.Role { return &bystander{} }},
		{Name: "server", Group: "servers", New: func() runner.Role { return &server{l.self} }},
	}
}

func TestPoolersHoldClientsWhileTheLeaderIsAway(t *testing.T) {
	const all = "- {hosts: poolers, roles: [pooler]}\n- {hosts: servers, roles: [server]}\n"
	for name, c := range map[string]struct {
		play    string
		stopped bool
		down    string
		want    string
	}{
		"a switchover": {play: all, want: "lb1 hold, lb2 hold, db1 hands over, lb1 release, lb2 release"},
		"a run that is stopped": {play: all, stopped: true,
			want: "lb1 hold, lb2 hold, db1 hands over, lb1 release, lb2 release"},
		"a balancer is down": {play: all, down: "lb2",
			want: "lb1 hold, not held: lb2: is unreachable, db1 hands over, lb1 release"},
		"a run without the poolers": {play: "- {hosts: servers, roles: [server]}\n",
			want: "lb1 hold, lb2 hold, db1 hands over, lb1 release, lb2 release"},
		"poolers with other work": {
			play: "- {hosts: poolers, roles: [{role: bystander}]}\n- {hosts: servers, roles: [server]}\n",
			want: "lb1 hold, lb2 hold, db1 hands over, lb1 release, lb2 release",
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			l.addPoolers(nil)
			l.down = []string{c.down}
			if c.stopped {
				l.stop = make(chan struct{})
			}
			_, problems := l.run(pooled, c.play, nil)
			if held := slices.IndexFunc(l.log, func(s string) bool { return strings.HasPrefix(s, "db1") }); held > 0 {
				slices.Sort(l.log[:held]) // the poolers act at the same time
				slices.Sort(l.log[held+1:])
			}
			if got := strings.Join(l.log, ", "); problems != "" || got != c.want {
				t.Errorf("%s\ngot  %s\nwant %s", problems, got, c.want)
			}
		})
	}
}

// A pooler's failure is reported to the requesting host, and the pooler's host stays in the run.
func TestAPoolerThatFails(t *testing.T) {
	l := newLab(t)
	l.addPoolers(errors.New("no console"))
	l.run(pooled, "- {hosts: poolers, roles: [pooler]}\n- {hosts: servers, roles: [server]}\n", nil)
	if got := strings.Join(l.log, ", "); !strings.Contains(got, "not held: lb1: no console; lb2: no console, db1 hands over") {
		t.Error(got)
	}
}

// A pooler that hangs holds up the leader's host only for a while.
func TestAPoolerThatHangs(t *testing.T) {
	inSynctest(t, func(t *testing.T, l *lab) {
		l.addPoolers(nil)
		var answer string
		l.run(pooled, "- {hosts: poolers, roles: [pooler]}\n- {hosts: servers, roles: [server]}\n", func(o *Options) {
			o.Transport = fakeTransport(func(h fakeWorker) {
				h.completeSetup()
				if h.host != "db1" {
					h.writeLine(`{"done":{}}`)
					h.readUntil("turn")
					answerPings(h, 10*time.Second, func(int) (int, time.Duration) { return 1, time.Minute })
					return
				}
				h.writeLine(requestFrame(wire.AskHold, "hold"))
				h.readUntil("answer")
				answer = h.heard.Text()
				h.writeLine(`{"done":{}}`)
				h.readUntil("never")
			})
		})
		if !strings.Contains(answer, "lb1: timed out after 30s; lb2: timed out after 30s") {
			t.Error(answer)
		}
	})
}

func TestRequestsToHoldClientsAreBounded(t *testing.T) {
	const server = "all: {hosts: {db1: {ansible_host: 10.0.0.1}}, children: {servers: {hosts: {db1: {}}}}}"
	for name, c := range map[string]struct{ inventory, line, want string }{
		"without end":    {server, requestFrame(wire.AskHold, "hold"), "more than 20 requests to pause clients"},
		"another action": {server, requestFrame(wire.AskHold, "restart"), `a request to "restart" clients`},
		"without servers": {oneHost, requestFrame(wire.AskHold, "hold"),
			"a request to pause clients from a host whose roles never do that"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			l.addPoolers(nil)
			summary, _ := l.run(c.inventory, onePlay, func(o *Options) {
				first := atomic.Bool{}
				o.Transport = fakeTransport(func(h fakeWorker) {
					if first.Swap(true) {
						return
					}
					h.completeSetup()
					for range maxHoldRequests + 1 {
						h.writeLine(c.line)
					}
					h.readUntil("never")
				})
			})
			if last := l.events[len(l.events)-1]; summary.OK() || last.Failure == nil || !strings.Contains(last.Failure.Error(),
				c.want) {
				t.Errorf("%+v, told %+v", summary, last.Failure)
			}
		})
	}
}
