// Package regionstate declares the procedures that change which region accepts writes.
package regionstate

import (
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/runner"
)

// The procedures. Each has a playbook with the same name.
const (
	Switchover = "region-switchover"
	Failover   = "region-failover"
	Rejoin     = "region-rejoin"
)

// The actions. The etcd role implements Refound, the pgbackrest role Archive, and the haproxy role Route. The patroni
// role implements the others.
const (
	Switchable = "region-switchable"
	Prepare    = "region-prepare"
	Demote     = "region-demote"
	Promote    = "region-promote"
	Route      = "region-route"
	Follow     = "region-follow"

	Lost    = "region-lost"
	Fence   = "region-fence"
	Refound = "region-refound"
	Force   = "region-force"
	Settle  = "region-settle"
	Archive = "region-archive"

	Rejoinable = "region-rejoinable"
	Begin      = "region-begin"
	Halt       = "region-halt"
	SetAside   = "region-set-aside"
	Reseed     = "region-reseed"

	// Close is a step of all three procedures, which allows each to start while another is open. For example, a stuck
	// switchover may have to end in a failover. Each procedure's first step refuses the combinations that make no sense.
	Close = "region-close"
	// Verify is the last action of a switchover or a failover, after the procedure is closed.
	Verify = "region-verify"
)

// Procedures returns the procedures that act across regions, such as switchover and failover.
func Procedures() []runner.Procedure {
	of := func(name string, first runner.Scope, actions ...string) runner.Procedure {
		p := runner.Procedure{
			Name: name, Playbook: name + ".yml", Scope: runner.AllHosts, Occupies: "postgres",
			Allows: []runner.Step{{Role: "pgbouncer", Action: platform.ActionRelease}},
		}
		for _, action := range append(actions, Close) {
			p.Steps = append(p.Steps, runner.Step{Role: "patroni", Action: action})
		}
		p.Steps[0].Scope = first
		return p
	}
	return []runner.Procedure{
		of(Switchover, platform.BothSides, Switchable, Prepare, Demote, Promote, Follow),
		of(Failover, platform.EndsTwoPrimaries, Lost, Fence, Force),
		of(Rejoin, platform.BothSides|platform.EndsTwoPrimaries, Rejoinable, Begin, Halt, SetAside, Reseed),
	}
}

// Variables are the variables of the three playbooks. One that is not given is empty.
type Variables struct {
	To         string // the cluster, or the site, that takes over
	Checkpoint string // the last checkpoint of a stopped source that pgrun does not manage
	Consent    string // names one of two clusters, so it also tells which of them rejoins
}

// ParseVariables reads the variables of a run, or those that a procedure's state has recorded.
func ParseVariables(given map[string]string) Variables {
	return Variables{To: given["to"], Checkpoint: given["checkpoint"], Consent: given[runner.Consent().Name]}
}

// SiteTakesOver reports whether a failover promotes another site of the same stretched cluster, rather than a standby
// cluster.
func SiteTakesOver(v *runner.View) bool { return !cluster.Replicates(v) }
