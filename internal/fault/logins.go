package fault

// Logins.
const (
	// PostgreSQL has fewer than 10 connections left, or fewer than a tenth if `max_connections` is below 100.
	ConnectionLimit Code = "connection-limit"

	// A role has reached its connection limit. The limit should exceed the size of the role's pools. A role outside
	// the inventory, or a limit below 2, counts only after refused logins.
	RoleConnectionLimit Code = "role-connection-limit"

	// A database has reached its connection limit.
	DatabaseConnectionLimit Code = "database-connection-limit"

	// PostgreSQL or PgBouncer refused one role's logins in 8 different seconds of a minute. Behind a balancer, the
	// address shown is the balancer's. Correct the client, or change the inventory and run `site.yml`.
	LoginsRefused Code = "logins-refused"

	// The password of a role of the inventory or of pgrun expires within 7 days; within 30 it is a note. It stays a
	// note if the inventory sets the date and the role owns no database.
	PasswordExpiring Code = "password-expiring"

	// The password of a role of the inventory has expired. Clients get the same error as for a wrong password. If the
	// role is no longer needed, set `nologin: true`.
	PasswordExpired Code = "password-expired"

	// Contrary to the inventory, a role has `NOLOGIN`, a connection limit of 0 or no password, or lacks `CONNECT`.
	LoginDenied Code = "login-denied"

	// One of the cluster's own roles is locked out, or no WAL sender is free. Open connections go on, but the next one
	// fails. While `replicator` or `postgres` is locked out, restarts and switchovers are refused. `site.yml` cannot
	// repair the login of `postgres`, which it needs itself.
	ServiceLoginDenied Code = "service-login-denied"

	// A database of the inventory allows no connections, and `site.yml` does not reopen it. After an interrupted `DROP
	// DATABASE`, only a backup has its data.
	DatabaseClosed Code = "database-closed"
)

// IsReplicated reports whether clients meet the fault on every member, although only the leader reports it.
func IsReplicated(c Code) bool {
	return c == PasswordExpired || c == LoginDenied || c == DatabaseClosed
}
