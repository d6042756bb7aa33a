package control

import (
	"context"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

// A rolling step may briefly affect other services too. The next step's gate therefore gets time to pass, even in
// another play.
func TestRollingStepAfterAnotherMayWait(t *testing.T) {
	inSynctest(t, func(t *testing.T, l *lab) {
		var after []bool
		const play = "- {hosts: all, roles: [{role: thing, action: restart}]}\n"
		l.run(oneHost, play+play, func(o *Options) {
			o.Transport = fakeTransport(func(h fakeWorker) {
				h.serveTurns(func(turn string) string {
					after = append(after, strings.Contains(turn, `"after":true`))
					return `{"done":{}}`
				})
			})
		})
		if !slices.Equal(after, []bool{false, true}) {
			t.Errorf("may wait: %v", after)
		}
	})
}

func TestIdlePlaysShareOneSurvey(t *testing.T) {
	const restart = "- {hosts: all, roles: [{role: thing, action: restart}]}\n"
	const hosts = "all: {hosts: {db1: {ansible_host: 10.0.0.1}, db2: {ansible_host: 10.0.0.2}}}"
	for name, c := range map[string]struct {
		idle    [2]string // the answer of each host
		surveys int32
	}{
		"nothing due":       {[2]string{`"a","b"`, `"a","b"`}, 0},
		"the second is due": {[2]string{`"a","b"`, `"a"`}, 2},
		"the first is due":  {[2]string{``, `"a","b"`}, 4},
		"one has no values": {[2]string{`"a",""`, `"","b"`}, 0},
		"the hosts differ":  {[2]string{`"a","b"`, `"a","c"`}, 2},
	} {
		var workers, surveys atomic.Int32
		newLab(t).run(hosts, "- {hosts: all, roles: [thing]}\n"+restart+restart, func(o *Options) {
			o.Transport = fakeTransport(func(h fakeWorker) {
				idle := c.idle[(workers.Add(1)-1)%2]
				h.writeLine(`{"hello":{}}`)
				h.readUntil("setup")
				h.writeLine(`{"ready":{}}`)
				for h.heard.Scan() {
					if strings.Contains(h.heard.Text(), `"survey"`) {
						surveys.Add(1)
						h.writeLine(`{"surveyed":{}}`)
						continue
					}
					h.writeLine(`{"done":{"idle":[` + idle + `]}}`)
				}
			})
		})
		if surveys.Load() != c.surveys {
			t.Errorf("%s: %d surveys, want %d", name, surveys.Load(), c.surveys)
		}
	}
}

// switcher is a role with an action that only one host runs.
type switcher struct{ result error }

func (*switcher) Validate(*runner.View) {}

func (*switcher) Apply(context.Context, *runner.Target) error { return nil }

func (s *switcher) Actions() []runner.Action {
	do := func(context.Context, *runner.Target) error { return s.result }
	return []runner.Action{{Name: "switchover", OneByOne: true, Once: true, Do: do}}
}

func TestNoteAfterAFailedSwitchover(t *testing.T) {
	for want, result := range map[string]error{
		"switchover did not finish on db1, but may have taken effect: see `pgrun status` before you run it again": io.EOF,
		"": runner.Refusing("db2 cannot take over"),
	} {
		l, got := newLab(t), ""
		l.more = runner.Registry{{Name: "switcher", New: func() runner.Role { return &switcher{result} }}}
		summary, _ := l.run(threeHosts, "- {hosts: all, roles: [{role: switcher, action: switchover}]}\n", nil)
		for _, e := range l.events {
			if e.Event == runner.EventNote {
				got += e.Why
			}
		}
		if got != want || len(summary.Kinds) != 1 {
			t.Errorf("%v: the note is %q; %+v", result, got, summary)
		}
	}
}

func TestFailedPreviewHasTakenNoEffect(t *testing.T) {
	l := newLab(t)
	l.more = runner.Registry{{Name: "switcher", New: func() runner.Role { return &switcher{io.EOF} }}}
	summary, _ := l.run(threeHosts, "- {hosts: all, roles: [{role: switcher, action: switchover}]}\n",
		func(o *Options) { o.Check = true })
	for _, e := range l.events {
		if e.Event == runner.EventNote {
			t.Errorf("the preview notes %q", e.Why)
		}
	}
	if summary.OK() {
		t.Error("the preview did not fail")
	}
}

// reconnecter is a role whose service cannot be queried for a moment after each restart.
type reconnecter struct{ restarts, failures *atomic.Int32 }

func (*reconnecter) Validate(*runner.View) {}

func (*reconnecter) Apply(context.Context, *runner.Target) error { return nil }

func (r *reconnecter) Actions() []runner.Action {
	rank := func(context.Context, *runner.Observer) (int, error) {
		if r.failures.Load() < r.restarts.Load() {
			r.failures.Add(1)
			return 0, io.EOF
		}
		return 0, nil
	}
	restart := func(context.Context, *runner.Target) error {
		r.restarts.Add(1)
		return nil
	}
	return []runner.Action{{Name: "restart", OneByOne: true, Rank: rank, Do: restart}}
}

func TestSurveyAfterARollingStepMayWait(t *testing.T) {
	l, role := newLab(t), reconnecter{new(atomic.Int32), new(atomic.Int32)}
	l.more = runner.Registry{{Name: "reconnecter", New: func() runner.Role { return &role }}}
	const play = "- {hosts: all, roles: [{role: reconnecter, action: restart}]}\n"
	if summary, _ := l.run(oneHost, play+play, nil); !summary.OK() || role.restarts.Load() != 2 {
		t.Errorf("%d restarts; %+v", role.restarts.Load(), summary)
	}
}
