package pgbouncer

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/roles/internal/pooling"
	"github.com/pgrun/pgrun/roles/internal/postgres/tuning"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const (
	// reservedConns is the number of server connections kept free for Patroni, monitoring, operators and pgrun.
	reservedConns = 22
	// internalConns is the number of connections that each pooler process uses itself, for password lookups and for the
	// database postgres.
	internalConns = 8
)

// plainName matches names that never need quoting.
var plainName = regexp.MustCompile(`^[A-Za-z0-9_]+$`)

// listableName matches the database names that can be listed in the section [databases]. Other names need quoting.
// PgBouncer's manual prescribes double quotes, but no version parses them, and only 1.25 and later parse single quotes.
var listableName = regexp.MustCompile(`^[A-Za-z0-9_.-]+$`)

// isReservedName reports whether the pooler itself uses this database name.
func isReservedName(name string) bool { return name == "pgbouncer" || name == "pgrun_login" }

// serverLimits returns the server's connection limits, as published by pgrun's postgres role.
func serverLimits(v *runner.View) tuning.Limits {
	for p := range v.Each("postgres") {
		if published, ok := runner.Published[tuning.Limits](p, postgres.Name); ok {
			return published
		}
	}
	return tuning.Limits{}
}

// appDatabases returns the databases that applications use.
func appDatabases(v *runner.View) []string {
	return slices.DeleteFunc(serverLimits(v).Databases, func(name string) bool {
		return name == "postgres" ||
			isReservedName(name)
	})
}

// listedDatabases returns the databases that get their own line in [databases].
func listedDatabases(v *runner.View) []string {
	return slices.DeleteFunc(appDatabases(v), func(name string) bool { return !listableName.MatchString(name) })
}

// hasUnlistedDatabases reports whether any database has a name that cannot appear in [databases]. Such databases use
// the fallback entry "*".
func hasUnlistedDatabases(v *runner.View) bool { return len(listedDatabases(v)) < len(appDatabases(v)) }

// databaseCount returns how many databases share the server's connections.
func databaseCount(v *runner.View) int { return max(1, len(appDatabases(v))) }

// poolersPerServer returns how many poolers share one server. All poolers on balancers share the leader.
func poolersPerServer(v *runner.View) int {
	if pooling.IsOnBalancer(v) {
		return max(1, v.Size("poolers"))
	}
	return 1
}

// minConnections returns the smallest max_connections that allows a pool size of 1. count is the number of databases.
func minConnections(v *runner.View, count int) int {
	return reservedConns + (internalConns+count)*poolersPerServer(v)
}

// maxPoolSize returns the largest pool size per database that still leaves the reserved connections free. n is the
// number of processes per pooler, and count is the number of databases.
func maxPoolSize(v *runner.View, n, count int) int {
	return (serverLimits(v).MaxConnections - reservedConns - internalConns*n*poolersPerServer(
		v)) / count / poolersPerServer(v)
}

// poolSize returns how many connections each of n processes has to each database, in a mode. A client in session mode
// would wait for another to disconnect, so by default only the server limits those.
func (r *Role) poolSize(v *runner.View, n int, mode string) int {
	if r.PoolSize == 0 && mode == sessionMode {
		return serverLimits(v).MaxConnections
	}
	return max(1, cmp.Or(r.PoolSize, maxPoolSize(v, n, databaseCount(v)))/n)
}

// formatLimits returns the limits in a database's line, for each of n processes. "" stands for the fallback entry.
func (r *Role) formatLimits(v *runner.View, n int) func(database string) string {
	return func(database string) string {
		return fmt.Sprintf("pool_size=%d max_db_connections=%[1]d", r.poolSize(v, n, r.PoolModeOf("", database)))
	}
}

// listUserLines returns the section [users] for each of n processes. A role in transaction mode gets the connections of
// such a database, since its many clients would otherwise take all that the server has.
func (r *Role) listUserLines(v *runner.View, n int) (lines []string) {
	for _, u := range r.listUsers() {
		line := u.Name + " = pool_mode=" + u.PoolMode
		if u.PoolMode == transactionMode {
			line += fmt.Sprint(" max_user_connections=", r.poolSize(v, n, transactionMode))
		}
		lines = append(lines, line)
	}
	return lines
}

// sizesFallback reports whether the databases without a line of their own get the full size.
func (r *Role) sizesFallback(v *runner.View) bool {
	return hasUnlistedDatabases(v) || r.PoolSize == 0 && r.defaultMode() == sessionMode
}
