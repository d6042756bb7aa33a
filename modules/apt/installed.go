//nolint:staticcheck // this package wraps deprecated names in modules
package apt

import (
	"context"

	"github.com/pgrun/pgrun/modules"
)

// Package is a package in dpkg's status file.
type Package struct {
	Name      string
	Arch      string
	Version   string
	Selection string // desired state: install, hold, deinstall, purge
	State     string // installed, unpacked, half-configured, config-files, ...
	Damaged   bool   // dpkg was interrupted while unpacking it, so it must be reinstalled
}

// Installed reports whether the package is usable. This includes a package with pending or awaited triggers.
func (p Package) Installed() bool { return modules.Package(p).Installed() }

// Interrupted reports whether dpkg was interrupted while it worked on the package.
func (p Package) Interrupted() bool { return modules.Package(p).Interrupted() }

// InstalledPackages reads dpkg's status file, and the journal that an interrupted dpkg leaves. The map is keyed by both
// "name" and "name:arch". Packages that are not fully installed are included.
func InstalledPackages(ctx context.Context, r modules.Reader) (map[string]Package, error) {
	found, err := modules.InstalledPackages(ctx, r)
	return convertValues(found, func(p modules.Package) Package { return Package(p) }), err
}

// InstalledVersion returns the version of a package, "" when it is not installed.
func InstalledVersion(ctx context.Context, r modules.Reader, name string) (string, error) {
	return modules.InstalledVersion(ctx, r, name)
}

// Pristine reports whether a configuration file is unchanged since its package
// installed it. It is false for a file that is not in the package.
func Pristine(ctx context.Context, r modules.Reader, name, path string) (bool, error) {
	return modules.Pristine(ctx, r, name, path)
}

func convertValues[From, To any](byName map[string]From, convert func(From) To) map[string]To {
	if byName == nil {
		return nil
	}
	all := make(map[string]To, len(byName))
	for name, value := range byName {
		all[name] = convert(value)
	}
	return all
}
