// Package tools has the small packages that roles install when they first need them. Each run of apt costs seconds, so
// a tool also comes along with the packages of all roles, as an optional one.
package tools

import (
	"slices"

	"github.com/pgrun/pgrun/modules/apt"
)

// The package that rotates logs, and its timer.
const (
	Logrotate      = "logrotate"
	LogrotateTimer = "logrotate.timer"
)

// Nftables returns the step that installs nft. The package's own service must not start: it would load unrelated rules.
func Nftables() apt.Packages {
	return apt.Packages{Names: []string{"nftables"}, Services: []string{"nftables"}}
}

// AddNftables has nft come along with p, if it will be needed.
func AddNftables(p apt.Packages, isNeeded bool) apt.Packages {
	if isNeeded {
		p.Optional = slices.Concat(p.Optional, Nftables().Names)
		p.Services = slices.Concat(p.Services, Nftables().Services)
	}
	return p
}
