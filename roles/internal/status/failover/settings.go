// Package failover observes what would happen, or is happening, without the leader. It goes by Patroni's own settings,
// tags and lock, since those may differ from the inventory.
package failover

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/internal/pg/dcsvalue"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Settings is the part of Patroni's dynamic configuration that decides a failover.
type Settings struct {
	TTL, LoopWait           time.Duration
	MaxLag                  int64
	IsSynchronous, IsStrict bool
}

// ReadLive returns the settings that this member's Patroni has loaded, from the copy in its data directory. Without
// that file, it returns s.
func (s Settings) ReadLive(ctx context.Context, r modules.Reader, dataDir string) Settings {
	text, err := r.ReadFile(ctx, dataDir+"/patroni.dynamic.json", modules.MaxFile)
	if err != nil {
		return s
	}
	var live struct {
		TTL      dcsvalue.Scalar `json:"ttl"`
		LoopWait dcsvalue.Scalar `json:"loop_wait"`
		MaxLag   dcsvalue.Scalar `json:"maximum_lag_on_failover"`
		Mode     dcsvalue.Scalar `json:"synchronous_mode"`
		Strict   dcsvalue.Scalar `json:"synchronous_mode_strict"`
	}
	if err := json.Unmarshal(text, &live); err != nil {
		return s
	}
	const ttl, loopWait, maxLag = 30, 10, 1 << 20 // Patroni's defaults
	return Settings{
		TTL:           time.Duration(live.TTL.ParseInt(ttl)) * time.Second,
		LoopWait:      time.Duration(live.LoopWait.ParseInt(loopWait)) * time.Second,
		MaxLag:        live.MaxLag.ParseInt(maxLag),
		IsSynchronous: live.Mode.IsOn() || live.Mode == "quorum", IsStrict: live.Strict.IsOn(),
	}
}

// WhyBarred returns the tag or setting that keeps Patroni from promoting a replica, or "". The lag counts only once it
// is final: under a busy leader it changes all the time.
func (s Settings) WhyBarred(m rest.Member, isLagFinal bool) string {
	priority, hasPriority := m.Tags["failover_priority"].(float64)
	switch {
	case rest.On(m.Tags["nofailover"]):
		return m.Name + " has the tag nofailover"
	case hasPriority && priority <= 0:
		return fmt.Sprintf("%s has the tag failover_priority: %v", m.Name, priority)
	case s.MaxLag < 0:
		return fmt.Sprintf("maximum_lag_on_failover is %d", s.MaxLag)
	case isLagFinal && int64(m.Lag) > s.MaxLag:
		return m.Name + " lags by more than maximum_lag_on_failover"
	}
	return ""
}

// IsPromised reports whether, with these settings, the inventory has a replica that could replace the leader.
func (s Settings) IsPromised(v *runner.View, leader string) bool {
	var candidates, confirmers []string
	for p := range v.Each("postgres") {
		if p.Name == leader || p.Parked {
			continue
		}
		tags, _ := rest.PublishedBy(p)
		canConfirm := !tags.NoSync && !tags.Cascades
		if canConfirm {
			confirmers = append(confirmers, p.Name)
		}
		if !tags.NoFailover && (canConfirm || !s.IsSynchronous) {
			candidates = append(candidates, p.Name)
		}
	}
	return len(candidates) > 0 && (!s.IsSynchronous || !s.IsStrict || len(confirmers) > 1)
}
