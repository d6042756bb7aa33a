package runner

import (
	"context"
	"fmt"
	"slices"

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
