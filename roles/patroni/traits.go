package patroni

import "github.com/pgrun/pgrun/internal/guard/traits"

// Traits is for the engine, and no part of the library's API. Its port is never probed, since its short
// listen queue drops connections by itself.
func (*Role) Traits() traits.Traits { return traits.Traits{WritesSettings: true} }
