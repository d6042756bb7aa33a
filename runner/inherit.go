package runner

import "encoding/json"

// Former is what a host publishes and claims with the former defaults of an Inheritor.
type Former struct {
	Told   map[string]json.RawMessage `json:"told,omitempty"`
	Claims []Claims                   `json:"claims,omitempty"`
}

// AsBefore returns the host as it is with the former defaults.
func (p Peer) AsBefore() Peer {
	if p.Before != nil {
		p.Told, p.Claims = p.Before.Told, p.Before.Claims
	}
	return p
}
