package control

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/runner"
)

// rebooter only notes its reboots. Its host has the former boot ID at the first login afterwards.
type rebooter struct {
	lab    func() *lab
	logins func() int32
}

func (*rebooter) Validate(*runner.View)                       {}
func (*rebooter) Apply(context.Context, *runner.Target) error { return nil }
func (*rebooter) CanReboot(action string) bool                { return action == "reboot" }
func (*rebooter) MaxDowntime() time.Duration                  { return 2 * time.Second }

func (r *rebooter) noteStep(step string) func(context.Context, *runner.Target) error {
	return func(_ context.Context, t *runner.Target) error {
		r.lab().note(step + " " + t.Host.Name)
		return r.lab().fail[step+" "+t.Host.Name]
	}
}

func (r *rebooter) Evacuation() runner.Evacuation {
	return runner.Evacuation{Do: r.noteStep("evacuate")}
}

func (r *rebooter) Actions() []runner.Action {
	onDB2 := func(v *runner.View) bool { return v.Host.Name == "db2" }
	return []runner.Action{
		{Name: platform.ActionIdle, Wanted: onDB2, Do: r.noteStep("idle")},
		{Name: "recovered", Wanted: onDB2, Do: r.noteStep("recovered")},
		{Name: "reboot", OneByOne: true, Do: func(ctx context.Context, t *runner.Target) error {
			t.Again()
			return t.Evacuate(ctx)
		}},
		{Name: platform.ActionRebooted, Do: r.noteStep("back"), Early: func(_ context.Context, o *runner.Observer) error {
			if r.logins()%2 == 1 {
				return errors.New("shutting down")
			}
			return r.lab().fail["boot "+o.Host.Name]
		}},
	}
}

const rebootPlay = "- {hosts: 'db1,db2', roles: [{role: machine, action: reboot}]}\n"

func newRebootLab(t *testing.T) *lab {
	l := newLab(t)
	var logins atomic.Int32
	l.more = runner.Registry{{Name: "machine", New: func() runner.Role {
		return &rebooter{lab: l.self, logins: func() int32 { return logins.Add(1) }}
	}}}
	return l
}

func TestRebootsFollowEachOther(t *testing.T) {
	all := []string{
		"idle db2", "evacuate db1", "back db1", "recovered db2", "idle db2", "evacuate db2", "back db2", "recovered db2",
	}
	for fails, steps := range map[string]int{
		"": len(all), "idle db2": 1, "evacuate db1": 2, "boot db1": 2, "back db1": 3, "recovered db2": 4,
	} {
		l := newRebootLab(t)
		l.fail[fails] = errors.New("broken")
		summary, problems := l.run(threeHosts, rebootPlay, nil)
		if !slices.Equal(l.log, all[:steps]) || summary.OK() != (fails == "") ||
			summary.Kinds[advice.KindUnreachable] != (fails == "boot db1") {
			t.Errorf("%q fails: %q, %v %s", fails, l.log, summary.Kinds, problems)
		}
	}
}

func TestControllerIsNeverRebooted(t *testing.T) {
	_, err := newRebootLab(t).prepare(threeHosts, rebootPlay, func(o *Options) { o.Local, o.As = true, "db1" })
	if err == nil || !strings.Contains(err.Error(), "without --local") {
		t.Errorf("--local: %v", err)
	}
	addresses := []string{"10.0.0.1, ansible_connection: local"}
	for _, own := range localAddresses() {
		if own.Is4() {
			addresses = append(addresses, own.String())
		}
	}
	for _, address := range addresses {
		_, err := newRebootLab(t).prepare(strings.Replace(threeHosts, "10.0.0.1", address, 1), rebootPlay, nil)
		if err == nil || !strings.Contains(err.Error(), "db1 is the machine that pgrun runs on") {
			t.Errorf("%s: %v", address, err)
		}
	}
}

type refusedError struct{ error }

func (refusedError) Unconnected() {}

func TestOnlyAttemptsThatSshdSawAreSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failures := []error{errors.New("shutting down"), refusedError{io.EOF}, refusedError{io.EOF}, errors.New("nologin")}
		var attempts []int
		began := time.Now()
		r := &run{connecting: t.Context(), reporting: make(chan struct{}, 1)}
		_, err := r.awaitBoot(runner.Event{}, time.Hour, "", func(context.Context) (*link, error) {
			if attempts = append(attempts, int(time.Since(began).Seconds())); len(attempts) > len(failures) {
				return nil, nil
			}
			return nil, advice.From(failures[len(attempts)-1])
		})
		if want := []int{6, 12, 13, 14, 20}; err != nil || !slices.Equal(attempts, want) {
			t.Errorf("attempts after %v s, want %v: %v", attempts, want, err)
		}
	})
}
