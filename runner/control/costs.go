package control

import (
	"context"

	"github.com/pgrun/pgrun/runner"
)

// clusterChanges is what a run would change in the inventory of one cluster.
type clusterChanges struct {
	cluster string
	keys    []runner.KeyChange
	// isPartial is set if a host has no usable revision, so that keys may have changed that are not listed.
	isPartial bool
}

// estimateCosts asks the roles what applying the inventory would cost.
func (r *run) estimateCosts(context.Context, clusterChanges) []runner.Cost { return nil }

// admitCosts warns of costs, asks the operator, or stops the run. It is called after they were shown.
func (r *run) admitCosts(context.Context, string, []runner.Cost) {}
