package platform

import "github.com/pgrun/pgrun/runner"

// The scopes that only pgrun's procedures have.
const (
	// OnWatchers is for a step that runs on external monitor hosts: hosts of another cluster that monitor a cluster in the
	// run. pgrun refuses a --limit that excludes them. The step needs its own play.
	OnWatchers runner.Scope = runner.OneCluster << (iota + 1)
	// SharedMachines is for a step that must cover all clusters on a machine in one run (see Peer.GuestOf). Action.Alike
	// compares the hosts of all those clusters.
	SharedMachines
	// MaySign lets the step request certificates from the controller.
	MaySign
	// MayStrike lets the step kill a service with Target.Strike. The controller refuses such a request in a run without
	// this flag.
	MayStrike
	// MayRelay lets the step call Target.Fetch. The controller refuses such a request in a run without this flag.
	MayRelay
	// Parks is for a step that changes Journal.Parked. Later plays see the change.
	Parks
	// BothSides requires both a cluster and its standby cluster. pgrun refuses a --limit that excludes one.
	BothSides
	// EndsTwoPrimaries allows the run during a split brain, when a cluster and its partner both accept writes.
	EndsTwoPrimaries
	// OnSurvivors lets the run continue without the hosts that are unreachable at its start, unless all are. The step
	// finds them in Observer.Failed.
	OnSurvivors
	// ReadsSource opens the role's Tunnel on each host while the step runs, in check mode too. See SourceReader.
	ReadsSource
	// Lifecycle is for a step that stops, starts or removes all roles of a host. It may call Observer.Footprints, and
	// its run is allowed during a Downtime.
	Lifecycle
	// Destroys is for a step that removes the cluster. No procedure blocks its run, and no diagnosis follows it.
	Destroys
	// RemovesLost is for a step with OnSurvivors that takes the unreachable hosts out of the cluster. Otherwise the
	// diagnosis after the run still counts them as members.
	RemovesLost
)
