package runner

import (
	"context"
	"fmt"
)

// Footprint is a part of what a role has on its host. stop.yml stops its units, and destroy.yml removes all of it.
type Footprint struct {
	// Proof is a file that shows that pgrun has set this up. If it is set and missing, the rest may be somebody else's.
	Proof string `json:"-"`
	Stage Stage  `json:"stage,omitempty"`
	// Units are services and timers, in the order in which they start.
	Units []string `json:"units,omitempty"`
	// Jobs are units that end by themselves, such as a backup. stop.yml does not interrupt them unless it is forced.
	Jobs []string `json:"jobs,omitempty"`
	// Data are data directories, and Files are configuration, keys and state. A directory includes its content.
	Data  []string `json:"data,omitempty"`
	Files []string `json:"files,omitempty"`
	// Kept are paths that must remain, even if another footprint of the host has them.
	Kept []string `json:"-"`
	// Note is a line for the list of destroy.yml.
	Note string `json:"-"`
}

// Stage orders the units of a cluster. They start in ascending order. The values are stored on hosts.
type Stage int

// The stages. The zero value is StageService.
const (
	StageMachine  Stage = iota - 3 // keeps running while the cluster is stopped
	StageStore                     // PostgreSQL needs it until its shutdown has ended: etcd, a repository
	StageDatabase                  // Patroni, which stops and starts in an order of its own
	StageService                   // poolers and balancers
	StageSchedule                  // timers and monitoring, which would react to a stop
)

// Occupant is a role that has more, or less, on its host than the units and directories of its claims.
type Occupant interface {
	// Footprints must work on a host in any state. It refuses a host that belongs to another cluster.
	Footprints(ctx context.Context, o *Observer, claims Claims) ([]Footprint, error)
}

// Footprints returns the footprints of a host's roles, in registry order.
func (r Registry) Footprints(
	ctx context.Context, roles map[string]Role, observer func(role string) *Observer,
) (all []Footprint, _ error) {
	for _, entry := range r {
		role, o := roles[entry.Name], observer(entry.Name)
		if role == nil || !entry.On(o.Host) || !Wants(role, o.View) {
			continue
		}
		var claims Claims
		if claimer, ok := role.(Claimer); ok { // o.Host.Claims would include those of guests
			claims = claimer.Claims(o.View)
		}
		occupant, ok := role.(Occupant)
		if !ok {
			all = append(all, Footprint{Units: claims.Units, Data: claims.Folders})
			continue
		}
		own, err := occupant.Footprints(ctx, o, claims)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", entry.Name, err)
		}
		all = append(all, own...)
	}
	return all, nil
}
