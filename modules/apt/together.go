package apt

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
)

// Together installs the packages of several roles in one transaction, so that apt resolves dependencies once and dpkg
// runs its triggers once. It installs only missing packages that have Hold set. The roles themselves handle all other
// packages, upgrades and version changes.
type Together []Packages

func (m Together) String() string { return "packages of all roles" }

// Check finds the packages that are not installed.
func (m Together) Check(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	installed, err := InstalledPackages(ctx, r)
	if err != nil {
		return nil, err
	}
	missing := m.mergeMissing(installed)
	if len(missing.Names) == 0 {
		return nil, nil
	}
	change, err := missing.Check(ctx, r)
	if change != nil {
		change.Summary = "not installed: " + strings.Join(missing.Names, ", ")
	}
	return change, err
}

// mergeMissing combines all missing packages into one installation. A service that one of the original installations
// must not start is not started by the combined one either.
func (m Together) mergeMissing(installed map[string]Package) Packages {
	one := Packages{Hold: true, Versions: map[string]string{}, Preseed: map[string]string{}}
	all := false // true if the services of some package are unknown
	for _, part := range m {
		if len(part.Optional) > 0 { // they may come along with another part's packages
			one.Optional = append(one.Optional, part.Optional...)
			one.Services = append(one.Services, part.Services...)
		}
		names := slices.DeleteFunc(slices.Clone(part.Names), func(name string) bool {
			return installed[name].Installed() || slices.Contains(one.Names, name)
		})
		if len(names) == 0 || !part.Hold {
			continue
		}
		for _, name := range names {
			if version := part.Versions[name]; version != "" {
				one.Versions[name] = version
			}
		}
		one.Names = append(one.Names, names...)
		one.Services = append(one.Services, part.Services...)
		one.LockWait = max(one.LockWait, part.LockWait)
		all = all || len(part.Services) == 0
		maps.Copy(one.Preseed, part.Preseed)
	}
	slices.Sort(one.Services)
	one.Services = slices.Compact(one.Services)
	if all {
		one.Services = nil
	}
	return one
}
