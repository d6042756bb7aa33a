//nolint:staticcheck // what is deprecated in modules implements this package
package apt

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// Packages are Debian packages. Installing them starts none of their Services, asks
// no question and removes no other package.
type Packages struct {
	Names []string
	// Versions maps names to the wanted versions, as dpkg writes them; a trailing *
	// matches any ending. A package without one stays at its installed version.
	Versions map[string]string
	Hold     bool              // hold the names, so that only pgrun upgrades them
	Latest   bool              // upgrade to the candidate version
	Fetch    bool              // only download what would be installed, for a quick upgrade later
	Preseed  map[string]string // files written before the installation where there are none, path to content (0644)
	Services []string          // of the packages and their dependencies; they do not start. None means all services
	LockWait time.Duration     // for another package manager to end; 0 is 5 minutes
}

func (m Packages) String() string { return modules.Packages(m).String() }

// Check reads dpkg's status file, which needs no other process. Only Latest and
// Fetch ask apt.
func (m Packages) Check(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	return modules.Packages(m).Check(ctx, r)
}
