package platform

import (
	"context"
	"maps"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Inheritor is a role with a default that only new clusters get. If the inventory omits the key, a running cluster
// keeps what it has, so that status and the rescue playbooks work until the operator has chosen. The methods must not
// change the receiver, which hosts may share.
type Inheritor interface {
	// WithFormerDefaults returns the role as such a cluster has it, or nil if that changes nothing that hosts publish or
	// claim.
	WithFormerDefaults() runner.Role
	// Inherit returns the role for this host, and whether it has the former defaults.
	Inherit(ctx context.Context, r modules.Reader, v *runner.View) (_ runner.Role, isFormer bool)
}

// WithFormerDefaults returns a host's sections with the former defaults, or nil if they would be the same.
func WithFormerDefaults(sections map[string]runner.Role) (former map[string]runner.Role) {
	for name, section := range sections {
		inheritor, ok := section.(Inheritor)
		if !ok {
			continue
		}
		if role := inheritor.WithFormerDefaults(); role != nil {
			if former == nil {
				former = maps.Clone(sections)
			}
			former[name] = role
		}
	}
	return former
}

// Adapter is a role whose defaults depend on another section of its host.
type Adapter interface {
	// Adapt returns the role with those defaults. It must not change the receiver, which hosts may share.
	Adapt(sections map[string]runner.Role) runner.Role
}

// Adapt replaces each Adapter among a host's decoded sections.
func Adapt(sections map[string]runner.Role) {
	for name, section := range sections {
		if adapter, ok := section.(Adapter); ok {
			sections[name] = adapter.Adapt(sections)
		}
	}
}
