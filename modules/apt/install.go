//nolint:staticcheck // this package wraps deprecated names in modules
package apt

import (
	"context"
	"maps"
	"time"

	"github.com/pgrun/pgrun/internal/consult"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/modules"
)

// Packages installs Debian packages. The installation never prompts, removes other packages, or starts the services
// listed in Services.
type Packages struct {
	Names []string
	// Versions maps names to the wanted versions, in dpkg's format; a trailing * is a wildcard. A package without an entry
	// stays at its installed version. If it is missing and Hold is set, it gets the version that the cluster's other
	// hosts have on hold, where apt offers that.
	Versions map[string]string
	Hold     bool              // put the packages on hold, so that only pgrun upgrades them
	Latest   bool              // upgrade to the candidate version
	Fetch    bool              // only download what would be installed, for a quick upgrade later
	Preseed  map[string]string // path to content: files (0644) to create before the installation, if missing
	Services []string          // services that must not start, including those of dependencies; empty means all
	LockWait time.Duration     // how long to wait for another package manager; 0 is 5 minutes
	// Optional packages come along when one of Names is newly installed, if apt can get them. They are never put on hold,
	// and their absence is no change.
	Optional []string
}

func (m Packages) String() string { return modules.Packages(m).String() }

// Check compares the wanted packages with dpkg's status file. It queries apt only if m.Latest or m.Fetch is set, or if
// other hosts have a missing package on hold.
func (m Packages) Check(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	change, err := modules.Packages(m).Check(ctx, r)
	if err != nil || change == nil || !change.Brings || !m.Hold || m.Latest {
		return change, err
	}
	chosen, err := m.choosePeerVersions(ctx, r)
	if err != nil || len(chosen) == 0 {
		return change, err
	}
	maps.Copy(chosen, m.Versions)
	m.Versions = chosen
	return modules.Packages(m).Check(ctx, r)
}

// choosePeerVersions returns the peers' versions of the missing packages, where apt would choose others.
func (m Packages) choosePeerVersions(ctx context.Context, r modules.Reader) (map[string]string, error) {
	chosen, err := versions.ReadPeers(ctx, consult.FromContext(ctx)).Choose(ctx, r, m.Names...)
	if err != nil || len(chosen) == 0 {
		return nil, err
	}
	offers, err := Offers(ctx, r, m.Names...)
	maps.DeleteFunc(chosen, func(name, version string) bool {
		return offers[name].Installed != "" || offers[name].Candidate == version
	})
	return chosen, err
}
