// Package region changes which of a cluster and its standby accepts writes, and takes over from a server that pgrun
// does not manage. See docs/regions.md.
package region

import (
	"context"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/runner"
)

// Region holds what the region procedures need from the patroni section.
type Region struct {
	standbykit.Follower
	LoseSlots []string
	// Unused refuses if clients would lose more than their connections.
	Unused func(context.Context, *runner.Observer) error
	// Lead performs the leader's tasks of site.yml.
	Lead func(context.Context, *runner.Target) error
	// OwnObjects creates, on a primary, the roles and functions that pgrun and PgBouncer need to log in.
	OwnObjects func(context.Context, *runner.Target) error
	// LogicalSlots are the permanent logical slots in the inventory.
	LogicalSlots []member.LiveSlot
	Run          *Run
}

// Run is the state that a host keeps between plays.
type Run struct {
	releasePoolers func(context.Context) error
	isSwitchover   bool           // true in a switchover, where the consent does not mean that a cluster is lost
	announced      *census.Census // the census of the source on which the plan is based
	promoted       bool           // this host has become the primary in a switchover
	source         rest.Region    // the source's record at its shutdown
	outcome        promotionOutcome
	plainClients   standbykit.PlainClients // of an unmanaged source
	survivor       *survivorState          // in recover-quorum.yml; nil unless this member takes part
}

const fastPoll = procedure.FastPoll
