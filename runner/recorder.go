package runner

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// Recorder is a role that keeps the last run on a host for those who watch the host.
type Recorder interface {
	// Record is called when a run ends that could change the host, whatever its roles were.
	// The receiver has the role's defaults. It writes nothing where nobody would read it.
	Record(ctx context.Context, h modules.Host, last LastRun) error
}

// LastRun is what a run was on one host.
type LastRun struct {
	User     string // who ran pgrun, and where: ann@laptop
	Playbook string // the name of its file
	Suffix   string // see View.Suffix
	Ended    time.Time
	Changed  int // steps
	// Failed is set if the host may have been left with a part of the work. It is not set if the
	// operator stopped the run.
	Failed bool
}
