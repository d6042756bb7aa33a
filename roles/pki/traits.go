package pki

import "github.com/pgrun/pgrun/internal/guard/traits"

// Traits is for the engine, and no part of the library's API.
func (*Role) Traits() traits.Traits {
	return traits.Traits{
		// No host has a copy of this secret.
		IfUnreadable: map[string]string{"ca_key": "If the key is lost, remove ca_key, create a new CA with " +
			"`pgrun init --next`, and run `pgrun rotate-ca.yml`"},
		// The old value would also keep the run from reaching the services.
		IfStale: map[string]string{"ca_certificate": "The hosts trust another CA than this inventory has."},
	}
}
