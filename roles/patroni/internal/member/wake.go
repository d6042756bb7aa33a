package member

import (
	"context"
	"sync"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// Patroni acts on a change, and publishes its own state, only in its next HA loop: up to loop_wait later.

// wakeTimeout keeps a member that does not respond, or has another password, from delaying a wait.
const wakeTimeout = time.Second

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

// WakeWhileWaiting returns a wait that wakes the member with the given name before each poll. It needs a Deadline.
func (m Member) WakeWhileWaiting(v *runner.View, name func() string, wait modules.Until) modules.Module {
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		change, err := wait.Check(ctx, r)
		if change == nil {
			return nil, err
		}
		change.Apply = func(ctx context.Context, h modules.Host) error {
			waking := wait
			waking.Met = func(ctx context.Context, r modules.Reader) (string, error) {
				m.wakeMember(ctx, h, v, name())
				return wait.Met(ctx, r)
			}
			return modules.Wait(ctx, h, waking)
		}
		return change, nil
	}
	return modules.Func{Name: wait.Name, Find: find}
}

// Before a synchronous replica stops, it asks the leader to release it, and looks for the answer every 2 s. The leader
// is woken several times before the first look, because pgrun does not see when the replica has asked.
const (
	releaseWakes    = 3
	releaseInterval = 400 * time.Millisecond
)

// WakeLeaderDuring returns a step that stops this host's server, and wakes the leader meanwhile if this host is a
// synchronous replica.
func (m Member) WakeLeaderDuring(v *runner.View, stop modules.Module) modules.Module {
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		change, err := stop.Check(ctx, r)
		if change == nil {
			return nil, err
		}
		apply := change.Apply
		change.Apply = func(ctx context.Context, h modules.Host) error {
			c, _ := rest.Of(v.Host).Cluster(ctx, h) // on failure the stop just takes longer
			if own, _ := c.Member(v.Host.Name); !own.Synchronous() {
				return apply(ctx, h)
			}
			waking, end := context.WithCancel(ctx)
			var waker sync.WaitGroup
			defer waker.Wait()
			defer end()
			waker.Go(func() {
				for i := 0; i < releaseWakes && modules.Pause(waking, releaseInterval) == nil; i++ {
					m.wakeMember(waking, h, v, c.Leader())
				}
			})
			return apply(ctx, h)
		}
		return change, nil
	}
	return modules.Func{Name: stop.String(), Find: find}
}
