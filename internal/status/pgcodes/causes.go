package pgcodes

import (
	"strings"

	"github.com/pgrun/pgrun/internal/logs/hostlog"
)

// Cause is a state of the server that makes the next attempt fail too, and that the catalog shows.
type Cause int

// The causes. Full disks, wraparound and max_connections need none, since every status reads them.
const (
	NoCause Cause = iota
	SpentSequence
	// NarrowColumn is an integer column whose sequence has gone past the column's type.
	NarrowColumn
	// DeniedLogin is a connection limit, NOLOGIN, an expired password or a database that allows no connections.
	DeniedLogin
	ReadOnlyDefault
	NoReplicaIdentity
)

// LookupCause returns what the server can be queried for after an error.
func LookupCause(m hostlog.Message) Cause {
	if isRelayed(m) || m.User == "" || m.Process == "walsender" {
		return NoCause
	}
	switch m.Severity + " " + m.State {
	case "ERROR 2200H":
		return SpentSequence
	case "ERROR 22003":
		return NarrowColumn
	case "ERROR 25006":
		return ReadOnlyDefault
	case "ERROR 55000":
		if strings.Contains(m.Hint, "REPLICA IDENTITY") {
			return NoReplicaIdentity
		}
	case "FATAL 53300", "FATAL 28000", "FATAL 28P01", "FATAL 55000":
		return DeniedLogin
	}
	return NoCause
}
