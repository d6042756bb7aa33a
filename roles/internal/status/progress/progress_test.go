package progress

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
)

func newLag(megabytes int64, rate, growth float64) gauge.Progress {
	reading := gauge.Reading{What: "replay", Unit: gauge.Bytes, Total: megabytes * 1e6, IsBacklog: true}
	return gauge.Progress{Reading: reading, Rate: rate * 1e6, Growth: growth * 1e6, IsMeasured: true}
}

func TestLagFindings(t *testing.T) {
	for name, c := range map[string]struct {
		lag      gauge.Progress
		want     string
		isBroken bool
	}{
		"not measured":             {},
		"busy, two seconds behind": {lag: newLag(100, 49, 51)},
		"catching up":              {lag: newLag(6000, 60, 50), want: "10 min left"},
		"a burst":                  {lag: newLag(900, 20, 200), want: "after a burst"},
		"too slow":                 {newLag(6000, 40, 50), "replays 40 MB/s, and the leader writes 50 MB/s", true},
	} {
		got := LagFindings("db2", c.lag)
		if len(got) != min(len(c.want), 1) ||
			c.want != "" && (!strings.Contains(got[0].String(), c.want) || got[0].Broken != c.isBroken) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestOnlyARecoveryWithWALIsACause(t *testing.T) {
	if got := (Work{kind: pggauge.Recovery}).Findings("db2"); len(got) > 0 {
		t.Errorf("a standby that waits for WAL: %+v", got)
	}
	got := Work{kind: pggauge.Recovery, isOffline: true}.Findings("db2")
	if len(got) != 1 || !strings.Contains(got[0].String(), "do not restart") {
		t.Errorf("single-user mode: %+v", got)
	}
}

func TestOnlyAShrinkingBacklogIsLeftToItself(t *testing.T) {
	for name, c := range map[string]struct {
		lag   gauge.Progress
		still time.Duration
		want  bool
	}{
		"it shrinks":     {lag: newLag(6000, 60, 50), want: true},
		"it grows":       {lag: newLag(6000, 40, 50)},
		"nearly done":    {lag: newLag(50, 60, 50)},
		"it has stopped": {lag: newLag(6000, 60, 50), still: 90 * time.Second},
	} {
		j := Join{Last: c.lag, standstill: 2 * time.Minute, isUp: true, moved: time.Now().Add(-c.still)}
		if got := j.CanLeaveCatchUp(); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
