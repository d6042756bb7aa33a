package runner

import (
	"context"
	"encoding/json"
	"maps"

	"github.com/pgrun/pgrun/modules"
)

// Inheritor is a role with a default that only new clusters get. If the inventory omits the key, a running cluster
// keeps what it has, so that status and the rescue playbooks work until the operator has chosen. The methods must not
// change the receiver, which hosts may share.
type Inheritor interface {
	// WithFormerDefaults returns the role as such a cluster has it, or nil if that changes nothing that hosts publish or
	// claim.
	WithFormerDefaults() Role
	// Inherit returns the role for this host, and whether it has the former defaults.
	Inherit(ctx context.Context, r modules.Reader, v *View) (_ Role, isFormer bool)
}

// Former is what a host publishes and claims with the former defaults of an Inheritor.
type Former struct {
	Told   map[string]json.RawMessage `json:"told,omitempty"`
	Claims []Claims                   `json:"claims,omitempty"`
}

// WithFormerDefaults returns a host's sections with the former defaults, or nil if they would be the same.
func WithFormerDefaults(sections map[string]Role) (former map[string]Role) {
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

// AsBefore returns the host as it is with the former defaults.
func (p Peer) AsBefore() Peer {
	if p.Before != nil {
		p.Told, p.Claims = p.Before.Told, p.Before.Claims
	}
	return p
}
