package pgcodes

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/fault"
)

// LookupRefusal returns the verdict on an error that PgBouncer has sent to a client, or on a failed TLS handshake.
// PgBouncer has no codes of its own, and no translations.
func LookupRefusal(reason string) ErrorVerdict {
	begins := func(starts ...string) bool {
		return slices.ContainsFunc(starts, func(start string) bool { return strings.HasPrefix(reason, start) })
	}
	switch {
	case begins("client_idle_timeout", "query_timeout", "query timeout", "idle transaction timeout",
		"transaction timeout"), reason == "client_login_timeout": // the application's timeouts
		return ErrorVerdict{}
	case begins("bad packet", "broken ", "incomplete ", "unknown pkt", "failed to parse packet", "invalid startup",
		"old V2", "no username", "client re-sent", "client password pkt", "received unencrypted"), // port scans
		begins("TLS ") && !tlsRefusal.MatchString(reason):
		return ErrorVerdict{}
	case begins("TLS ", "SSL required", "no such user", "no such database", "login rejected", "unix socket login",
		"no authentication method", "not allowed", "empty password", "password too long", "username too long",
		"client selected an invalid SASL", "unsupported ", "client connections exceeded"),
		strings.HasSuffix(reason, " authentication failed"):
		return ifSteady(fault.LoginsRefused)
	case begins("out of memory", "no memory", "bouncer resources", "accept() failed", "prepared statement ",
		"PQexec disallowed", "transaction blocks not allowed"):
		return ifSteady(fault.PoolerErrors)
	}
	// A pooler that stops, is paused or full, or has no server, and the errors of the server that it passes on.
	return whileConstant(fault.PoolerErrors)
}
