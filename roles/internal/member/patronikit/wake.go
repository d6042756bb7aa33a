package patronikit

import (
	"context"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// WakeInterval keeps a fast wait from occupying Patroni.
const WakeInterval = 400 * time.Millisecond

// Waker makes the member with a name run its HA loop now. After a failure, a wait just takes longer.
type Waker func(ctx context.Context, h modules.Host, v *runner.View, name string)

// Before a synchronous replica stops, it asks the leader to release it, and looks for the answer every 2 s. The leader
// is woken several times before the first look, because pgrun does not see when the replica has asked.
const releaseWakes = 3

// WakeLeaderDuring returns a step that stops this host's server, and wakes the leader meanwhile if this host is a
// synchronous replica.
//
// Bounded: it wakes the leader releaseWakes times.
func WakeLeaderDuring(v *runner.View, wake Waker, stop modules.Module) modules.Module {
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
				for i := 0; i < releaseWakes && modules.Pause(waking, WakeInterval) == nil; i++ {
					wake(waking, h, v, c.Leader())
				}
			})
			return apply(ctx, h)
		}
		return change, nil
	}
	return modules.Func{Name: stop.String(), Find: find}
}
