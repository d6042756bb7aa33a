package progress

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/runner"
)

// Join follows this host's member during one wait.
type Join struct {
	// Last is the work at the last Report, or zero.
	Last gauge.Progress

	view       *runner.View
	server     *pggauge.Server
	meter      gauge.Meter
	standstill time.Duration
	leaveAt    time.Time // from then on, work that needs no attention is left to itself
	began      time.Time // of the present work
	moved      time.Time
	isUp       bool
}

// FollowJoin begins to follow a member, for a wait with the run's timeout.
func FollowJoin(ctx context.Context, t *runner.Target) *Join {
	standstill := gauge.Limit(ctx, t.Patience)
	return &Join{
		view: t.View, server: newServer(t.View), standstill: standstill,
		leaveAt: time.Now().Add(min(t.Patience*3/4, 2*standstill)),
	}
}

// Report reports the member's copy, rewind, recovery or backlog. It returns why that stands still, or "".
func (j *Join) Report(ctx context.Context, r modules.Reader) (cause string) {
	var reading gauge.Reading
	node, _ := rest.Of(j.view.Host).Node(ctx, r) // the server works on while Patroni is silent
	if j.isUp = node.Up(); !j.isUp {
		reading = readWork(ctx, r, j.server).Reading
	} else if lag, isLarge := readBacklog(rest.TakeSnapshot(ctx, r, j.view.Group("postgres")), j.view.Host); isLarge {
		reading = lag
	}
	gauge.Report(ctx, reading)
	now := time.Now()
	if reading.What != j.Last.What {
		j.began, j.moved = now, now
	} else if reading.Done != j.Last.Done || reading.Pulse != j.Last.Pulse {
		j.moved = now
	}
	if j.Last = j.meter.Add(reading, now); reading.What == "" || j.isMoving() {
		return ""
	}
	return j.server.ExplainStandstill(ctx, r)
}

func (j *Join) isMoving() bool { return time.Since(j.moved) < j.standstill/2 }

// CanLeaveCopy reports whether the wait has lasted long enough, and a copy moves or waits for the leader's checkpoint.
func (j *Join) CanLeaveCopy() bool {
	return time.Now().After(j.leaveAt) && (j.Last.Done == 0 || j.isMoving())
}

// CanLeaveCatchUp reports whether the wait has lasted long enough, and the replica will catch up, but not soon.
func (j *Join) CanLeaveCatchUp() bool {
	left, isKnown := j.Last.TimeLeft()
	return time.Now().After(j.leaveAt) && j.isUp && j.isMoving() && time.Since(j.began) >= trendSample && isKnown &&
		left > j.standstill/4
}
