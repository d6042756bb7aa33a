package pooling

import (
	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/status/pgcodes"
)

// UseDirect is the lasting remedy for a client that needs its session.
const UseDirect = "the direct address, which has no pool"

// AdviseReconnect returns the command that clears the pools' sessions, followed by how to prevent the fault.
func AdviseReconnect(prevention string) advice.Text {
	return advice.Say("to replace the pool's connections without interrupting a transaction, ").Run("reconnect.yml").
		Say("; to prevent this, " + prevention)
}

// AdviseByCause explains how the pool has caused an error, and what to do.
func AdviseByCause(c pgcodes.PoolCause) advice.Text {
	const orDirect, settings = ", or " + UseDirect, "use the driver's settings for a pool (connect --driver)"
	var cause, prevention string
	switch c {
	case pgcodes.HiddenRelation:
		cause = "the relation exists, but a pooled connection has another search_path, as after a SET, a pg_dump or a " +
			"pg_restore through the pool"
		prevention = "give dumps and psql " + UseDirect + ", and put the application's search_path into its role's settings"
	case pgcodes.ForeignRole:
		cause = "the role has the privilege, so a SET ROLE or a SET row_security is in effect on a pooled connection"
		prevention = "use SET LOCAL" + orDirect
	case pgcodes.LeftTempTable:
		cause = "a temporary table stays on the pooled connection that created it"
		prevention = "use ON COMMIT DROP within one transaction" + orDirect
	case pgcodes.HeldCursor:
		cause = "a cursor WITH HOLD stays on the pooled connection that declared it"
		prevention = "use cursors only within a transaction (in Django, set DISABLE_SERVER_SIDE_CURSORS)" + orDirect
	case pgcodes.CachedPlan:
		cause = "PgBouncer's pool keeps plans from before a table changed, even for new clients"
		prevention = settings + ", or run reconnect.yml after each migration"
	default:
		cause = "in PgBouncer's pool, a statement stays on the connection that prepared it"
		prevention = settings + orDirect
	}
	return advice.Say(cause + "; ").Add(AdviseReconnect(prevention))
}
