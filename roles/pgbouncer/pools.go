package pgbouncer

import (
	"cmp"
	"slices"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const (
	// reserved are the server's connections that are not for applications: those of Patroni,
	// monitoring, people and pgrun.
	reserved = 22
	// own are those that each process of a pooler has for itself, to look up passwords and for
	// the database postgres.
	own = 8
)

// plain is a name that needs no quotes anywhere.
var plain = regexp.MustCompile(`^[A-Za-z0-9_]+$`)

// nameable is a name that can have a line in the section [databases]. PgBouncer's manual puts others in
// double quotes, but no version reads those, and single ones only 1.25 and later.
var nameable = regexp.MustCompile(`^[A-Za-z0-9_.-]+$`)

// taken reports whether the pooler has a database of this name itself.
func taken(name string) bool { return name == "pgbouncer" || name == "pgrun_login" }

// limits are the server's, as its role publishes them.
func limits(v *runner.View) postgres.Told {
	for p := range v.Each("postgres") {
		if told, ok := runner.Published[postgres.Told](p, postgres.Name); ok {
			return told
		}
	}
	return postgres.Told{}
}

// served returns the databases that applications use.
func served(v *runner.View) []string {
	return slices.DeleteFunc(limits(v).Databases, func(name string) bool { return name == "postgres" || taken(name) })
}

// names returns those that have a line of their own.
func names(v *runner.View) []string {
	return slices.DeleteFunc(served(v), func(name string) bool { return !nameable.MatchString(name) })
}

// unnamed reports whether there are others. They get their pools from the line for *.
func unnamed(v *runner.View) bool { return len(names(v)) < len(served(v)) }

// databases is how many share the connections.
func databases(v *runner.View) int { return max(1, len(served(v))) }

// formerDatabases is how many shared them when only plain names got a full pool.
func formerDatabases(v *runner.View) int {
	return max(1, len(slices.DeleteFunc(served(v), func(name string) bool { return !plain.MatchString(name) })))
}

// sharing is how many poolers have one server. Those on balancers share it.
func sharing(v *runner.View) int {
	if front(v) {
		return max(1, v.Size("poolers"))
	}
	return 1
}

// leastConnections is what the server must have for one connection to each of count databases.
func leastConnections(v *runner.View, count int) int { return reserved + (own+count)*sharing(v) }

// mostConnections is how many each of count databases can have from a pooler of n processes, so
// that together they leave the reserved ones free.
func mostConnections(v *runner.View, n, count int) int {
	return (limits(v).MaxConnections - reserved - own*n*sharing(v)) / count / sharing(v)
}

// formerMost is what pgrun recommended before it counted each pooler's own connections.
func formerMost(v *runner.View, count int) int {
	return (limits(v).MaxConnections - reserved - own) / count / sharing(v)
}

// poolSize is how many connections each of n processes has to each database.
func (r *Role) poolSize(v *runner.View, n int) int {
	return max(1, cmp.Or(r.PoolSize, mostConnections(v, n, databases(v)))/n)
}
