package pgbouncer

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/runner"
)

const transactionMode, sessionMode = "transaction", "session"

// Database is the pool of one database.
type Database struct {
	// The name of a database in postgres.databases.
	Name string `yaml:"name"`
	// The mode of this database's pool: `transaction` or `session`. The default is pgbouncer.pool_mode.
	PoolMode string `yaml:"pool_mode"`
}

func (r *Role) listPools() []Database {
	if r.Databases == nil {
		return nil
	}
	return *r.Databases
}

// PoolModeOf returns the mode of a database's pool: "transaction" or "session".
func (r *Role) PoolModeOf(database string) string {
	for _, d := range r.listPools() {
		if d.Name == database {
			return cmp.Or(d.PoolMode, r.PoolMode)
		}
	}
	return r.PoolMode
}

// formatPoolMode returns the end of a database's line in the section [databases].
func (r *Role) formatPoolMode(database string) string {
	if mode := r.PoolModeOf(database); mode != r.PoolMode {
		return " pool_mode=" + mode
	}
	return ""
}

// resolveAlias returns the database that a name on PgBouncer's console leads to.
func resolveAlias(v *runner.View, pool string) string {
	if name, isAlias := strings.CutSuffix(pool, "_ldap"); isAlias && !slices.Contains(appDatabases(v), pool) {
		return name
	}
	return pool
}

func validateMode(v *runner.View, key, mode string) {
	if mode != transactionMode && mode != sessionMode {
		v.Problem(key, "%q is not a mode: use \"transaction\" or \"session\"", mode)
	}
}

func (r *Role) validatePools(v *runner.View) {
	var seen []string
	known := appDatabases(v)
	for i, d := range r.listPools() {
		key := fmt.Sprintf("databases[%d].", i)
		switch {
		case !slices.Contains(known, d.Name):
			v.Problem(key+"name", "%q is not an application's database in postgres.databases%s", d.Name,
				config.DidYouMean(d.Name, known))
		case !listableName.MatchString(d.Name):
			v.Problem(key+"name", "%q cannot have a pool of its own, because PgBouncer accepts only ASCII letters, "+
				`digits, "_", "-" and "." in its name: let its clients use the direct address`, d.Name)
		case slices.Contains(seen, d.Name):
			v.Problem(key+"name", "%q is listed twice: remove one of the entries", d.Name)
		}
		seen = append(seen, d.Name)
		validateMode(v, key+"pool_mode", cmp.Or(d.PoolMode, transactionMode))
	}
}
