package observed

import (
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
)

// Pool lists the server processes that the reporting host's PgBouncer passes on after each transaction.
type Pool struct {
	// PIDs are those of the backends on the leader. They are set if PgBouncer runs on a balancer.
	PIDs []int
	// Starts is set on a member, in whole seconds. Over a Unix socket, PgBouncer shows only the postmaster's PID.
	Starts []time.Time
}

// SessionState is something that has outlived its transaction, such as an advisory lock or a setting. It is a fault
// only if its session is in a Pool, which the server cannot tell.
type SessionState struct {
	Code          fault.Code
	Object, Query string
	PID           int
	IsOnLeader    bool
	IsOnSocket    bool
	Start         time.Time // of the holder's connection
	What          string
	Detail, Harm  string
	Advice        advice.Text
}
