package pgbouncer

import (
	"cmp"
	"slices"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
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

// serverLimits returns the limits that the role postgres publishes.
func serverLimits(v *runner.View) postgres.Told {
	for p := range v.Each("postgres") {
		if published, ok := runner.Published[postgres.Told](p, postgres.Name); ok {
			return published
		}
	}
	return postgres.Told{}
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

// hasUnlistedDatabases reports whether some databases cannot be listed. They get their pools from the line for *.
func hasUnlistedDatabases(v *runner.View) bool { return len(listedDatabases(v)) < len(appDatabases(v)) }

// databaseCount returns how many databases share the server's connections.
func databaseCount(v *runner.View) int { return max(1, len(appDatabases(v))) }

// legacyDatabaseCount is databaseCount as in earlier releases, where only plain names got a full pool.
func legacyDatabaseCount(v *runner.View) int {
	return max(1, len(slices.DeleteFunc(appDatabases(v), func(name string) bool { return !plainName.MatchString(name) })))
}

// poolersPerServer returns how many poolers share one server. All poolers on balancers share the leader.
func poolersPerServer(v *runner.View) int {
	if isOnBalancer(v) {
		return max(1, v.Size("poolers"))
	}
	return 1
}

// minConnections returns the max_connections needed for one connection to each of count databases.
func minConnections(v *runner.View, count int) int {
	return reservedConns + (internalConns+count)*poolersPerServer(v)
}

// maxPoolSize returns the largest pool size per database that still leaves the reserved connections free, given count
// databases and n processes per pooler.
func maxPoolSize(v *runner.View, n, count int) int {
	return (serverLimits(v).MaxConnections - reservedConns - internalConns*n*poolersPerServer(
		v)) / count / poolersPerServer(v)
}

// legacyMaxPoolSize is the limit that pgrun recommended before it counted each pooler's internal connections.
func legacyMaxPoolSize(v *runner.View, count int) int {
	return (serverLimits(v).MaxConnections - reservedConns - internalConns) / count / poolersPerServer(v)
}

// poolSize returns how many connections each of n processes has to each database.
func (r *Role) poolSize(v *runner.View, n int) int {
	return max(1, cmp.Or(r.PoolSize, maxPoolSize(v, n, databaseCount(v)))/n)
}
