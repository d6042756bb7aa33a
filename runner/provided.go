package runner

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
)

// Turn is the maintenance lock, which this host holds until it calls Release.
type Turn struct {
	// Confirm checks with the store, just before a step, that this host still holds the lock. A host that was frozen for a
	// while may have lost it without noticing.
	Confirm func(ctx context.Context) error
	Release func()
}

// Downtime describes a host that stop.yml, destroy.yml or remove-node.yml has taken out of service.
type Downtime struct {
	// Refusal says why, and how to go on.
	Refusal *advice.Problem
	// Stopped is set if the host has stopped completely.
	Stopped bool
	// Ending is set while start.yml or a removal is unfinished. Other runs are allowed then, for repairs.
	Ending bool
	// Removed is set if remove-node.yml has taken the host out of its cluster. site.yml may bring it back.
	Removed bool
}

// Login is a database role that applications and people connect as.
type Login struct {
	Role     string
	Database string        // the default database
	Password config.Secret // empty while the inventory's secrets have not been read
}

// LastRun summarizes a run on one host.
type LastRun struct {
	User     string // who ran pgrun, and where: ann@laptop
	Playbook string // file name
	Suffix   string // see View.Suffix
	Ended    time.Time
	Changed  int // steps
	// Failed is set if the work on the host may be incomplete. It is not set if the operator stopped the run.
	Failed bool
}
