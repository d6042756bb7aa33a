package control

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const drilled = `
all:
  hosts: {db1: {ansible_host: 10.0.0.1}, lb1: {ansible_host: 10.0.0.2}, lb2: {ansible_host: 10.0.0.3}, lb3: {ansible_host: 10.0.0.4}}
  children: {servers: {hosts: {db1: {}}}, poolers: {hosts: {lb1: {}, lb2: {}, lb3: {}}}}
`

// observer is a role that has another host's service killed.
type observer struct{ lab func() *lab }

func (o *observer) Validate(*runner.View) {}

func (o *observer) Claims(*runner.View) runner.Claims { return runner.Claims{AsksToHold: true} }

func (o *observer) Apply(context.Context, *runner.Target) error { return nil }

func (o *observer) Actions() []runner.Action {
	do := func(ctx context.Context, t *runner.Target) error {
		return t.Ensure(ctx, modules.Always("drill", modules.Change{Apply: func(ctx context.Context, _ modules.Host) error {
			if err := t.Strike(ctx); err != nil {
				o.lab().note("not: " + err.Error())
			}
			return nil
		}}))
	}
	return []runner.Action{{Name: "drill", Do: do}, {Name: "harmless", Do: do}}
}

func (o *observer) Procedures() []runner.Procedure {
	return []runner.Procedure{{Steps: []runner.Step{{Role: "observer", Action: "drill", Scope: platform.MayStrike}}}}
}

// killableRole is a role whose service can be killed, on hosts with a rank.
type killableRole struct {
	lab   func() *lab
	ranks map[string]int
	early error
	gone  bool // no longer due when the kill is requested
}

func (m *killableRole) Validate(*runner.View) {}

func (m *killableRole) Apply(context.Context, *runner.Target) error { return nil }

func (m *killableRole) Actions() []runner.Action {
	asked := atomic.Int32{}
	return []runner.Action{{Name: "healthy", Do: func(context.Context, *runner.Target) error { return nil }}, {
		Name: platform.ActionStrike,
		Due: func(_ context.Context, o *runner.Observer) (string, error) {
			if _, due := m.ranks[o.Host.Name]; !due || m.gone && asked.Add(1) > 1 {
				return "", nil
			}
			return "it leads", nil
		},
		Rank:  func(_ context.Context, o *runner.Observer) (int, error) { return m.ranks[o.Host.Name], nil },
		Early: func(context.Context, *runner.Observer) error { return m.early },
		Do: func(ctx context.Context, t *runner.Target) error {
			return t.Ensure(ctx, modules.Always("kill", modules.Change{Apply: func(context.Context, modules.Host) error {
				m.lab().note(t.Host.Name + " is killed")
				return nil
			}}))
		},
	}}
}

// One host is killed: the first by rank.
func TestADrillKillsOneHost(t *testing.T) {
	for name, c := range map[string]struct {
		mortal killableRole
		want   string
	}{
		"the first by rank": {killableRole{ranks: map[string]int{"lb1": 1, "lb2": -1, "lb3": 0}}, "lb2 is killed"},
		"the first of all":  {killableRole{ranks: map[string]int{"lb3": 0, "lb2": 0}}, "lb2 is killed"},
		"none is due":       {killableRole{}, "not: the service to kill is not running on any other host of this run"},
		"one may not": {killableRole{ranks: map[string]int{"lb1": 0},
			early: runner.Refusing("a long transaction is open")}, "not: lb1: gate before strike: a long transaction is open"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			c.mortal.lab = l.self
			l.more = runner.Registry{
				{Name: "mortal", Group: "poolers", New: func() runner.Role { m := c.mortal; return &m }},
				{Name: "observer", Group: "servers", New: func() runner.Role { return &observer{l.self} }},
			}
			summary, problems := l.run(drilled, "- {hosts: poolers, roles: [{role: mortal, action: healthy}]}\n- {hosts: servers, roles: [{role: observer, action: drill}]}\n", nil)
			if got := strings.Join(l.log, ", "); problems != "" || got != c.want || !summary.OK() {
				t.Errorf("%s %+v\ngot  %s\nwant %s", problems, summary, got, c.want)
			}
		})
	}
}

// A host can ask for that only in a drill, and once.
func TestRequestsToKillAreBounded(t *testing.T) {
	for action, want := range map[string]string{"harmless": "outside a drill", "drill": "made twice"} {
		l := newLab(t)
		l.more = runner.Registry{{Name: "observer", Group: "servers", New: func() runner.Role { return &observer{l.self} }}}
		summary, _ := l.run("all: {hosts: {db1: {ansible_host: 10.0.0.1}}, children: {servers: {hosts: {db1: {}}}}}",
			"- {hosts: servers, roles: [{role: observer, action: "+action+"}]}\n", func(o *Options) {
				o.Transport = fakeTransport(func(h fakeWorker) {
					h.writeLine(`{"hello":{}}`)
					h.readUntil("setup")
					h.writeLine(`{"ready":{}}`)
					h.readUntil("turn")
					h.writeLine(requestFrame(wire.AskHold, "strike"))
					h.writeLine(requestFrame(wire.AskHold, "strike"))
					h.readUntil("never")
				})
			})
		if last := l.events[len(l.events)-1]; summary.OK() || last.Failure == nil || !strings.Contains(last.Failure.Error(),
			want) {
			t.Errorf("%s: %+v, told %+v", action, summary, last.Failure)
		}
	}
}
