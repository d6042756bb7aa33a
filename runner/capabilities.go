package runner

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/modules"
)

// Installer is a role that installs packages. As soon as a host has its package source,
// the packages of all its roles are installed together: that takes less time than one
// installation for each role, and all hosts install at once.
type Installer interface {
	// Installation returns the packages, or why they must not be installed on this
	// host. Apply refuses for the same reasons before it installs them.
	Installation(ctx context.Context, o *Observer) (modules.Module, error)
}

// Installations returns the packages of all roles that are installers, in the
// registry's order, or the error of the first that refuses. observer returns what a
// role may read.
func (r Registry) Installations(
	ctx context.Context, roles map[string]Role, asked []string, observer func(role string) *Observer,
) ([]modules.Module, error) {
	var list []modules.Module
	for _, entry := range r {
		installer, ok := roles[entry.Name].(Installer)
		if !ok || !slices.Contains(asked, entry.Name) {
			continue
		}
		o := observer(entry.Name)
		if !Wants(roles[entry.Name], o.View) {
			continue
		}
		m, err := installer.Installation(ctx, o)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", entry.Name, err)
		}
		list = append(list, m)
	}
	return list, nil
}

// Elector is a role that knows whether its host is the leader. Tasks see the answer as the fact pgrun_leader.
type Elector interface {
	// Leads is asked of a role without its section, on any host. Where the role was never set up it returns false.
	Leads(ctx context.Context, r modules.Reader) (bool, error)
}

// Login is a database role that applications and people connect as.
type Login struct {
	Role     string
	Database string        // the one that it uses by default
	Password config.Secret // empty while the inventory's secrets have not been read
}

// Authority is a role that knows the certificate, in PEM, by which clients verify the
// servers; "" where they have none.
type Authority interface{ Authority() string }

// LoginLister is a role that knows who can log in to the cluster's databases.
type LoginLister interface{ Logins() []Login }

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
