// Package maintenance is planned work on a running cluster: restart, switchover, minor upgrade and pause, with the
// gates before them.
package maintenance

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/internal/outage"
	"github.com/pgrun/pgrun/roles/patroni/internal/settings"
	"github.com/pgrun/pgrun/runner"
)

// Work is what planned work needs of the section patroni.
type Work struct {
	member.Member
	LongestTransaction int      // in seconds
	LoseSlots          []string // logical slots that may be lost
	Delayed            bool     // this host is a delayed replica
	// Settings returns the dynamic configuration that site.yml would write.
	Settings func(context.Context, *runner.Observer) (settings.Wanted, error)
	// Restarted is set when PostgreSQL has been restarted here.
	Restarted *bool
}

// Actions returns the planned work. Those that take a member out act on one at a time.
func (w Work) Actions() []runner.Action {
	return []runner.Action{
		{Name: "download", Due: upgradable, Alike: onOffer, Do: download},
		{
			Name: "restart", OneByOne: true, Restarts: true, Due: w.restartDue, Rank: restartRank,
			Early: w.Unused, Before: w.restartable, Gate: w.Healthy, Settle: member.Settle, Do: outage.Watched(w.Member, w.restart),
			Takes: []runner.Variable{
				{Name: "force", What: "true, to restart PostgreSQL although nothing is due", GoesOn: "since", Valid: validTrue},
				{Name: "since", What: "a time such as 2026-11-21T14:05Z, to restart PostgreSQL where it has not started since", Valid: validTime},
			},
		},
		{
			Name: "switchover", Single: true, OneByOne: true, Once: true, Due: switchoverDue, Early: w.Unused, Before: w.quiet, Gate: w.Healthy, Settle: member.Settle, Do: outage.Watched(w.Member, w.handOver),
			Takes: []runner.Variable{{Name: "to", What: "the replica that takes over; by default the best one", Valid: ValidMember}},
		},
		{Name: "upgrade", OneByOne: true, Due: upgradeDue, Rank: rank, Before: w.quiet, Gate: w.Healthy, Settle: member.Settle, Do: outage.Watched(w.Member, w.upgrade)},
		{Name: "close", Do: w.closing},
		{Name: "prove", Proof: true, Do: w.prove},
		{Name: "pause", OneByOne: true, Once: true, Due: paused(false), Before: w.Healthy, Do: w.setPause(true)},
		{
			Name: "resume", OneByOne: true, Once: true, Due: paused(true), Before: w.resumable, Do: w.setPause(false),
			Takes: []runner.Variable{{Name: "force", What: "true, to resume although the leader is down: a replica then takes over at once", Valid: validTrue}},
		},
	}
}

// ValidMember accepts the name of a database host as the value of a variable.
func ValidMember(v *runner.View, name string) error {
	names := member.Names(v)
	if slices.Contains(names, name) {
		return nil
	}
	return fmt.Errorf("%q is not a database host of cluster %s%s", name, v.Cluster, config.DidYouMean(name, names))
}

func validTime(_ *runner.View, value string) error {
	_, err := parseTime(value)
	return err
}

// parseTime requires a time zone: the operator's may differ from the hosts'.
func parseTime(value string) (time.Time, error) {
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00"} {
		if at, err := time.Parse(layout, value); err == nil {
			return at, nil
		}
	}
	return time.Time{}, fmt.Errorf("%q is not a time with a zone: write it as 2026-11-21T14:05Z or 2026-11-21T15:05+01:00", value)
}

func validTrue(_ *runner.View, value string) error {
	if value != "true" {
		return fmt.Errorf("%q is not true: leave the variable out if you do not want it", value)
	}
	return nil
}
