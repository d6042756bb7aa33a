package pooling

import (
	"context"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/modules"
)

// Lookup is what happens when a pooler looks up a client's password.
type Lookup int

// The outcomes of [TryLookup].
const (
	LookupUnknown  Lookup = iota // no response, or another error
	LookupWorks                  // the server has responded
	LookupRejected               // the server rejects the pooler's own password
	LookupFailing                // the pooler's last login to the server has failed for some reason
)

// lookupTimeout limits the wait for a lookup, which a paused pooler does not make.
const lookupTimeout = 5 * time.Second

// isPasswordRejected reports whether the server refuses the pooler's role for another reason than pg_hba.conf. The
// pooler passes the error on in the server's language.
func isPasswordRejected(text string) bool {
	return hostlog.HasQuoted(text, Role) && !strings.Contains(text, "pg_hba.conf")
}

// TryLookup logs in to a pooler as a role that does not exist, which needs no password. where is a connection string.
func TryLookup(ctx context.Context, h modules.Host, psql, where string) Lookup {
	login := modules.Script{Bin: psql, Remote: where + " user=pgrun_no_such_role"}.Command()
	login.Deadline = lookupTimeout
	_, err := h.Exec(ctx, login)
	switch {
	case err == nil, strings.Contains(err.Error(), "no such user"):
		return LookupWorks
	case isPasswordRejected(err.Error()):
		return LookupRejected
	case strings.Contains(err.Error(), "server login has been failing"):
		return LookupFailing
	}
	return LookupUnknown
}
