package haproxy

import "github.com/pgrun/pgrun/internal/guard/traits"

// Traits is for the engine, and no part of the library's API.
//
// HAProxy passes each probe on to the primary, where those of all hosts would delay the clients' logins. So a balancer
// finds its packet loss by its own probes, unless it has failed.
func (*Role) Traits() traits.Traits { return traits.Traits{ProbeRank: 2, IsProbedOnlyIfFailed: true} }
