package progress

import (
	"context"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/duration"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/runner"
)

const (
	// MinBacklog is more than a replica that keeps up is behind.
	MinBacklog = 32 << 20
	// minReplayTime is how long a backlog must take to replay to be worth a warning.
	minReplayTime = 10 * time.Second
	// maxBurst is how many seconds of the leader's writing a replica may lack before a growing lag is a fault.
	maxBurst = 30 * time.Second

	// Replay is measured for minSample, or for trendSample if the lag grows. maxSample allows for one slow fetch from the
	// archive.
	minSample, trendSample, maxSample = 3 * time.Second, 6 * time.Second, 16 * time.Second
)

// readBacklog returns the WAL that a replica has to replay, if that is much and not on purpose.
func readBacklog(s rest.Snapshot, p runner.Peer) (_ gauge.Reading, isLarge bool) {
	node := s.Nodes[p.Name]
	reading, _ := pggauge.ReplayOf(s, p.Name)
	return reading, reading.Left() >= MinBacklog && node.Up() && !node.HoldsLock() && rest.Delay(p) == 0
}

// ListOthersBehind returns the other members that are far behind. Each measures for itself whether it catches up.
func ListOthersBehind(s rest.Snapshot, v *runner.View) (names []string) {
	for p := range v.Each("postgres") {
		if _, isLarge := readBacklog(s, p); isLarge && p.Name != v.Host.Name {
			names = append(names, p.Name)
		}
	}
	return names
}

// MeasureLag returns the rates of this host's replay. It returns the zero value for a replica that is not far behind,
// or does not replay.
//
// Bounded: by maxSample.
func MeasureLag(ctx context.Context, o *runner.Observer, s rest.Snapshot) gauge.Progress {
	var meter gauge.Meter
	var lag gauge.Progress
	peers := selectPair(s, o.View)
	for began, moves := time.Now(), -1; ; s = rest.TakeSnapshot(ctx, o, peers) {
		reading, isLarge := readBacklog(s, o.Host)
		if !isLarge {
			return gauge.Progress{}
		}
		if reading.Done > lag.Done {
			moves++
		}
		lag = meter.Add(reading, time.Now())
		elapsed := time.Since(began)
		if isMeasured(lag, moves, elapsed) {
			return lag
		}
		if moves == 0 && (elapsed >= maxSample || elapsed >= time.Second && isStarved(ctx, o)) {
			return gauge.Progress{}
		}
		if err := modules.Pause(ctx, time.Second); err != nil {
			return gauge.Progress{}
		}
	}
}

func isMeasured(lag gauge.Progress, moves int, elapsed time.Duration) bool {
	switch {
	case moves < 2: // WAL from the archive comes in whole segments
		return moves > 0 && elapsed >= maxSample
	case lag.IsFallingBehind():
		return elapsed >= trendSample
	}
	return elapsed >= minSample
}

// selectPair returns this host and its leader, so that a silent member slows no reading down.
func selectPair(s rest.Snapshot, v *runner.View) []runner.Peer {
	peers := []runner.Peer{v.Host}
	for p := range v.Each("postgres") {
		if p.Name == s.Clusters[v.Host.Name].Leader() && s.Silent[p.Name] == nil {
			peers = append(peers, p)
		}
	}
	return peers
}

func isStarved(ctx context.Context, o *runner.Observer) bool {
	replay, err := member.ReadReplay(ctx, o, o.View)
	if err != nil {
		return true // other findings report a silent server
	}
	return replay.Starved
}

// LagFindings returns a warning for a replica that needs a while to catch up, or a fault for one that cannot.
func LagFindings(host string, lag gauge.Progress) []runner.Finding {
	behind := float64(lag.Left())
	if lag.Rate == 0 || behind < lag.Rate*minReplayTime.Seconds() {
		return nil
	}
	f := runner.Finding{
		Code: fault.ReplicaCatchingUp, Object: host, Layer: runner.LayerReplication, Kind: runner.FaultCause,
		Stops: runner.Failover, Harm: host + " is too far behind to take over",
	}
	detail := fmt.Sprintf("It is %s. It replays %s, and the leader writes %s.", lag.Amount(),
		lag.Unit.FormatRate(lag.Rate), lag.Unit.FormatRate(lag.Growth))
	left, isKnown := lag.TimeLeft()
	switch {
	case isKnown:
		if left < health.CatchUpTime/4 {
			f.Settles = health.CatchUpTime / 2
		}
		f = f.Cure(host+" is catching up", advice.Say("wait, since it needs no repair"))
		detail += " About " + duration.Rounded(left) + " left."
	case lag.IsFallingBehind() && behind >= lag.Growth*maxBurst.Seconds():
		f.Code, f.Broken, f.Settles = fault.ReplicaFallingBehind, true, maxBurst
		f = f.Cure(host+" falls further behind",
			advice.Say("pause bulk writes, or find what slows its disk, CPU or network"))
	default:
		f = f.Cure(host+" lags after a burst of writes", advice.Say("wait until the burst has ended"))
	}
	return []runner.Finding{f.Explain("%s", detail)}
}
