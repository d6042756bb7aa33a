package playbookinfo

import (
	"slices"

	"github.com/pgrun/pgrun/internal/packages/bundle"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

// Traits decide which flags a playbook gets when it is advised.
type Traits struct {
	// IsPerCluster is set if what it does to one cluster needs no host of another.
	IsPerCluster bool
	// IsPerMachine is set if it must cover all clusters that share a machine.
	IsPerMachine bool
	// IsForTwoClusters is set if it works on a source and its standby cluster.
	IsForTwoClusters bool
	// IsResumed is set if it is a procedure of the whole cluster, which the same command continues.
	IsResumed bool

	variables []runner.Variable
}

// FindTraits returns the traits of an expanded playbook.
func FindTraits(book *playbooks.Playbook, registry runner.Registry) Traits {
	variables := Variables(book, registry)
	// A removal, a role and a bundle also concern what clusters share: monitor hosts, backup hosts and packages.
	isShared := slices.ContainsFunc(variables, func(v runner.Variable) bool { return v.Departs })
	var scope runner.Scope
	for _, play := range book.Plays {
		for _, entry := range play.Roles {
			scope |= registry.Scope(entry.Role, findAction(registry, entry))
			isShared = isShared || entry.Action == "" || entry.Action == bundle.DownloadAction
		}
	}
	const pair = platform.BothSides | platform.EndsTwoPrimaries
	isShared = isShared || scope&(pair|platform.OnWatchers|platform.SharedMachines) != 0
	return Traits{
		IsPerCluster: scope&runner.OneCluster != 0 || !isShared, IsPerMachine: scope&platform.SharedMachines != 0,
		IsForTwoClusters: scope&pair != 0, IsResumed: scope&runner.AllHosts != 0, variables: variables,
	}
}

// LacksConsent reports whether a run without a terminal would be rejected for want of consent.
func (t Traits) LacksConsent(isGiven func(variable string) bool) bool {
	return slices.ContainsFunc(t.variables, func(v runner.Variable) bool {
		return v.Consent && !v.Optional && !isGiven(v.Name) && !isGiven(v.Unless) && (v.When == "" || isGiven(v.When))
	})
}
