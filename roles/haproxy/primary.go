package haproxy

import (
	"slices"
	"strings"
	"time"
)

const (
	// stateInterval is how often a backend queries a frontend of the same process for its servers' state.
	stateInterval = 100 * time.Millisecond
	// stateConnections is the connection limit of such a frontend.
	stateConnections = 100
	// primaryGrace is how long a primary keeps its clients after its last good check, unless it reports another role or
	// another member is promoted. It covers a restart of Patroni on a busy host.
	primaryGrace = 10 * time.Second
	// primaryPrefix begins the name of the backend that checks one member's Patroni for the writes port.
	primaryPrefix = "primary-"
)

// primaryChoice has the settings with which the writes port chooses among the members that report themselves primary.
type primaryChoice struct {
	Interval    time.Duration
	Delay       time.Duration // by then every server has been checked
	Grace       time.Duration
	Connections int
}

func newPrimaryChoice() primaryChoice {
	return primaryChoice{
		Interval: stateInterval, Delay: 4 * stateInterval, Grace: primaryGrace, Connections: stateConnections,
	}
}

// primaryChecks are the checks of /primary.
type primaryChecks struct {
	Inter time.Duration // for the primary
	Fast  time.Duration // for the other members: this is how long a promotion can go unnoticed
	Fall  int
}

// withPatroniChecks gives each server of the writes port the result of the last request to its Patroni. Its own check
// does not leave HAProxy.
func withPatroniChecks(rows []statsRow) []statsRow {
	for _, row := range rows {
		if name, found := strings.CutPrefix(row.proxy, primaryPrefix); found && name == row.server {
			if i := slices.IndexFunc(rows, func(r statsRow) bool { return r.proxy == writes && r.server == name }); i >= 0 {
				rows[i].check = row.check
			}
		}
	}
	return rows
}
