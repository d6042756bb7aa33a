package failover

import (
	"net/netip"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/runner"
)

var norm = Settings{TTL: 30 * time.Second, LoopWait: 5 * time.Second, MaxLag: 1 << 20}

func TestLiveSettingsWin(t *testing.T) {
	h := fake.New()
	if got := norm.ReadLive(t.Context(), h, "/data"); got != norm {
		t.Errorf("without the file: %+v", got)
	}
	h.Put("/data/patroni.dynamic.json",
		`{"ttl": "60", "maximum_lag_on_failover": -1, "synchronous_mode": "quorum", "synchronous_mode_strict": true}`)
	want := Settings{TTL: time.Minute, LoopWait: 10 * time.Second, MaxLag: -1, IsSynchronous: true, IsStrict: true}
	if got := norm.ReadLive(t.Context(), h, "/data"); got != want {
		t.Errorf("got %+v", got)
	}
}

func TestOnlyAFinalLagBars(t *testing.T) {
	for _, isFinal := range []bool{false, true} {
		if why := norm.WhyBarred(rest.Member{Name: "db2", Lag: 2 << 20}, isFinal); (why != "") != isFinal {
			t.Errorf("final %v: %q", isFinal, why)
		}
	}
}

func TestIsRenewing(t *testing.T) {
	timeout := &neterr.NoAnswerError{}
	for name, c := range map[string]struct {
		err    error
		holder string
		uptime time.Duration
		left   []int // at each look; the last repeats
		want   bool
	}{
		"a closed port":              {syscall.ECONNREFUSED, "db1", time.Hour, []int{25}, true},
		"a missed renewal":           {syscall.ECONNREFUSED, "db1", time.Hour, []int{20}, false},
		"a start":                    {syscall.ECONNREFUSED, "db1", time.Second, []int{29}, false},
		"a replica":                  {syscall.ECONNREFUSED, "db2", time.Hour, []int{29}, false},
		"renewed during the request": {timeout, "db1", time.Hour, []int{27}, true},
		"renewed just afterwards":    {timeout, "db1", time.Hour, []int{25, 25, 29}, true},
		"frozen a moment ago":        {timeout, "db1", time.Hour, []int{25, 25, 24}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			now, looks := time.Now(), 0
			silence := Silence{Member: "db1", Err: c.err, Started: now.Add(-c.uptime), Asked: now.Add(-rest.Deadline)}
			got := norm.IsRenewing(t.Context(), silence, func() Lock {
				looks++
				return Lock{c.holder, time.Duration(c.left[min(looks, len(c.left))-1]) * time.Second}
			})
			if got != c.want || time.Since(now) > time.Second {
				t.Errorf("%s: %v after %s", name, got, time.Since(now))
			}
		})
	}
}

func TestOnlyProxiesPinPatroni(t *testing.T) {
	leader := runner.Peer{Name: "db1", Address: netip.MustParseAddr("10.0.0.1")}
	for section, want := range map[string]bool{
		`{hosts: ["10.0.0.1:2379"]}`:                                 false,
		`{hosts: ["10.0.0.1:2379"], use_proxies: false}`:             false,
		`{hosts: ["10.0.0.1:2379"], use_proxies: true}`:              true,
		`{hosts: "10.0.0.1:2379,10.0.0.12:2379", use_proxies: true}`: false,
	} {
		h := fake.New()
		h.Put(conf.Path, "etcd3: "+section)
		if got := isPinnedTo(t.Context(), h, leader); got != want {
			t.Errorf("%s: %v", section, got)
		}
	}
}
