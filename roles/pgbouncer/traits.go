package pgbouncer

import "github.com/pgrun/pgrun/internal/guard/traits"

// Traits is for the engine, and no part of the library's API.
func (*Role) Traits() traits.Traits { return traits.Traits{WritesSettings: true} }
