package member

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/run/moduletest"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

const wakeLeader = "send PATCH http://10.0.0.1:8008/config"

// viewFromReplica returns the view of db2, whose leader is db1.
func viewFromReplica(t *testing.T) *runner.View {
	var peers []runner.Peer
	for i := range byte(2) {
		address := netip.AddrFrom4([4]byte{10, 0, 0, i + 1})
		told, err := json.Marshal(rest.Published{REST: runner.HTTP(address, 8008)})
		if err != nil {
			t.Fatal(err)
		}
		peers = append(peers, runner.Peer{Name: fmt.Sprint("db", i+1), Address: address, Groups: []string{"postgres"},
			Told: map[string]json.RawMessage{"patroni": told}})
	}
	return runner.NewView("orders", peers[1], peers, nil, nil)
}

func TestAWaitWakesTheMemberAndOutlastsARefusal(t *testing.T) {
	for _, status := range []int{200, 401} {
		synctest.Test(t, func(t *testing.T) {
			h, polls, began := fake.New(), 0, time.Now()
			h.Serve("PATCH", "http://10.0.0.1:8008/config", status, "{}")
			wait := modules.Until{Deadline: time.Minute, Met: func(context.Context, modules.Reader) (string, error) {
				if polls++; polls < 4 {
					return "not yet", nil
				}
				return "", nil
			}}
			err := moduletest.Apply(t, h, Member{}.WakeWhileWaiting(viewFromReplica(t), func() string { return "db1" }, wait))
			if err != nil || strings.Count(h.Log(), wakeLeader) < 3 || time.Since(began) > 5*time.Second {
				t.Errorf("status %d: %v after %s\n%s", status, err, time.Since(began), h.Log())
			}
		})
	}
}

func TestOnlyASynchronousReplicaWakesItsLeader(t *testing.T) {
	for role, want := range map[string]int{"sync_standby": 3, "quorum_standby": 3, "replica": 0} {
		synctest.Test(t, func(t *testing.T) {
			h := fake.New()
			h.Serve("GET", "http://10.0.0.2:8008/cluster", 200,
				`{"members":[{"name":"db1","role":"leader"},{"name":"db2","role":"`+role+`"}]}`)
			stop := modules.Always("stop", modules.Change{Summary: "asked",
				Apply: func(ctx context.Context, _ modules.Host) error { return modules.Pause(ctx, time.Minute) }})
			err := moduletest.Apply(t, h, Member{}.WakeLeaderDuring(viewFromReplica(t), stop))
			if err != nil || strings.Count(h.Log(), wakeLeader) != want {
				t.Errorf("%s: %v\n%s", role, err, h.Log())
			}
		})
	}
}
