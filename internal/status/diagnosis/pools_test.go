package diagnosis

import (
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/runner"
)

func TestOnlyAPooledHolderStrandsALock(t *testing.T) {
	start := time.Now()
	for name, c := range map[string]struct {
		pooler string
		lock   observed.SessionState
		want   int
	}{
		"a balancer's pool":     {"a-lb1", observed.SessionState{PID: 7, IsOnLeader: true}, 1},
		"a direct holder":       {"a-lb1", observed.SessionState{PID: 8, IsOnLeader: true}, 0},
		"a replica's PID":       {"a-lb1", observed.SessionState{PID: 7}, 0},
		"another cluster":       {"b-lb1", observed.SessionState{PID: 7, IsOnLeader: true}, 0},
		"the member's own pool": {"a-db1", observed.SessionState{IsOnSocket: true, Start: start}, 1},
		"a local client":        {"a-db1", observed.SessionState{IsOnSocket: true, Start: start.Add(time.Minute)}, 0},
		"another member's pool": {"a-db2", observed.SessionState{IsOnSocket: true, Start: start}, 0},
	} {
		found := FindPoolFaults([]runner.Event{
			record.Event("a-db1", c.lock),
			record.Event(c.pooler, observed.Pool{PIDs: []int{6, 7}, Starts: []time.Time{start.Truncate(time.Second)}}),
		}, func(host string) string { return host[:1] })
		if len(found) != c.want {
			t.Errorf("%s: %+v", name, found)
		}
	}
}
