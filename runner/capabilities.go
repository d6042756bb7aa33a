package runner

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/modules"
)

// Installer is a role that installs packages. Once a host has its package repository, the packages of all its roles are
// installed together. That is faster than one installation per role, and all hosts install in parallel.
type Installer interface {
	// Installation returns the packages, or an error if they must not be installed on this host. Apply makes the same
	// checks before it installs them.
	Installation(ctx context.Context, o *Observer) (modules.Module, error)
}

// Installations returns the packages that the roles install, in registry order. It stops at the first error. The
// observer argument supplies the Observer for each role.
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

// Elector is a role that can determine whether its host is the leader. Tasks see the result as the fact pgrun_leader.
type Elector interface {
	// Leads reports whether the host is the leader. It may be called on any host, and the receiver holds only the role's
	// defaults. It returns false if the role was never set up on the host.
	Leads(ctx context.Context, r modules.Reader) (bool, error)
}

// Login is a database role that applications and people connect as.
type Login struct {
	Role     string
	Database string        // the default database
	Password config.Secret // empty while the inventory's secrets have not been read
}

// Authority is a role that provides the CA certificate (PEM) that clients use to verify the servers. Its method returns
// "" if there is no CA.
type Authority interface{ Authority() string }

// LoginLister is a role that lists the logins of the cluster's databases.
type LoginLister interface{ Logins() []Login }

// Recorder is a role that records the last run on a host, for monitoring.
type Recorder interface {
	// Record is called at the end of every run that could change the host, regardless of the run's roles. The receiver
	// holds the role's defaults. Record writes nothing if the host is not monitored.
	Record(ctx context.Context, h modules.Host, last LastRun) error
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
