package member

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/runner"
)

// Patroni acts on a change, and publishes its own state, only in its next HA loop: up to loop_wait later.

const (
	// wakeTimeout keeps a member that does not respond, or has another password, from delaying a wait.
	wakeTimeout  = time.Second
	wakeInterval = patronikit.WakeInterval
)

// wakeMember makes a member run its HA loop now.
func (m Member) wakeMember(ctx context.Context, h modules.Host, v *runner.View, name string) {
	ctx, cancel := context.WithTimeout(ctx, wakeTimeout)
	defer cancel()
	for _, p := range v.Group("postgres") {
		if p.Name == name {
			_ = m.API(p).Wake(ctx, h) // on failure the wait just takes longer
		}
	}
}

// WakeWhileWaiting returns a wait that wakes the member with the given name as it polls. It needs a Deadline.
func (m Member) WakeWhileWaiting(v *runner.View, name func() string, wait modules.Until) modules.Module {
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		change, err := wait.Check(ctx, r)
		if change == nil {
			return nil, err
		}
		change.Apply = func(ctx context.Context, h modules.Host) error {
			var woken time.Time
			waking := wait
			waking.Met = func(ctx context.Context, r modules.Reader) (string, error) {
				if time.Since(woken) >= wakeInterval {
					m.wakeMember(ctx, h, v, name())
					woken = time.Now()
				}
				return wait.Met(ctx, r)
			}
			return modules.Wait(ctx, h, waking)
		}
		return change, nil
	}
	return modules.Func{Name: wait.Name, Find: find}
}

// WakeSelfWhileWaiting is WakeWhileWaiting for this host.
func (m Member) WakeSelfWhileWaiting(v *runner.View, wait modules.Until) modules.Module {
	return m.WakeWhileWaiting(v, func() string { return v.Host.Name }, wait)
}

// WakeLeaderDuring is patronikit's, with this member's password.
func (m Member) WakeLeaderDuring(v *runner.View, stop modules.Module) modules.Module {
	return patronikit.WakeLeaderDuring(v, m.wakeMember, stop)
}
