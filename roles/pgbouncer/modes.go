package pgbouncer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/modules"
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

// User is the pools of one role.
type User struct {
	// The name of the role with which clients log in.
	Name string `yaml:"name"`
	// The mode of this role's pools: `transaction` or `session`. It overrides that of the database.
	PoolMode string `yaml:"pool_mode"`
}

func (r *Role) listUsers() []User {
	if r.Roles == nil {
		return nil
	}
	return *r.Roles
}

func (r *Role) defaultMode() string {
	if r.keepsTransactionMode {
		return transactionMode
	}
	if r.PoolMode == nil {
		return sessionMode
	}
	return *r.PoolMode
}

// findOwnMode returns the mode that the inventory names for just this role or database, or "".
func (r *Role) findOwnMode(role, database string) string {
	user, _ := lists.Find(r.listUsers(), func(u User) bool { return u.Name == role })
	pool, _ := lists.Find(r.listPools(), func(d Database) bool { return d.Name == database })
	return cmp.Or(user.PoolMode, pool.PoolMode)
}

// PoolModeOf returns the mode of a role's pool in a database: "transaction" or "session".
func (r *Role) PoolModeOf(role, database string) string {
	return cmp.Or(r.findOwnMode(role, database), r.defaultMode())
}

// IsPoolWanted reports whether the inventory asks that this login use its pool rather than the direct address.
func (r *Role) IsPoolWanted(role, database string) bool {
	return r.defaultMode() == transactionMode || r.findOwnMode(role, database) != ""
}

func (r *Role) hasTransactionPool() bool {
	return r.defaultMode() == transactionMode ||
		slices.ContainsFunc(r.listPools(), func(d Database) bool { return d.PoolMode == transactionMode }) ||
		slices.ContainsFunc(r.listUsers(), func(u User) bool { return u.PoolMode == transactionMode })
}

// describeModes changes whenever the mode of a pool does.
func (r *Role) describeModes() string {
	return fmt.Sprint(r.defaultMode(), r.listPools(), r.listUsers())
}

// formatPoolMode returns the end of a database's line in the section [databases].
func (r *Role) formatPoolMode(database string) string {
	if mode := r.PoolModeOf("", database); mode != r.defaultMode() {
		return " pool_mode=" + mode
	}
	return ""
}

var transactionLine = regexp.MustCompile(`(?m)^pool_mode = transaction$`)

// refuseUnnamedMode refuses to choose for a pooler in transaction mode. That mode may give a client another's settings,
// and in session mode its clients may not fit into max_connections.
func (r *Role) refuseUnnamedMode(ctx context.Context, t *runner.Target) error {
	if r.PoolMode != nil || !runsInTransactionMode(ctx, t) {
		return nil
	}
	return override.Choice{Refusal: runner.Refusing("PgBouncer runs in transaction mode, but the inventory names no mode").
		Because("in that mode a SET passes to other clients, so the default is now session mode").
		Next("to give each client a session of its own, within max_connections, set `pgbouncer: {pool_mode: session}`").
		Next("or, to keep the present behavior, set `pgbouncer: {pool_mode: transaction}`")}
}

func runsInTransactionMode(ctx context.Context, r modules.Reader) bool {
	text, _ := r.ReadFile(ctx, configPath, modules.MaxFile) // Apply reports a file that cannot be read
	return transactionLine.Match(text)
}

// WithFormerDefaults implements platform.Inheritor. No other host depends on the mode.
func (*Role) WithFormerDefaults() runner.Role { return nil }

// Inherit implements platform.Inheritor: a running pooler keeps its mode until the inventory names one.
func (r *Role) Inherit(ctx context.Context, h modules.Reader, v *runner.View) (runner.Role, bool) {
	if r.PoolMode != nil || !v.Host.In("poolers") || !runsInTransactionMode(ctx, h) {
		return r, false
	}
	own := *r
	own.keepsTransactionMode = true
	return &own, false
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
				spelling.DidYouMean(d.Name, known))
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

func (r *Role) validateUsers(v *runner.View) {
	var seen []string
	for i, u := range r.listUsers() {
		key := fmt.Sprintf("roles[%d].", i)
		switch {
		case !listableName.MatchString(u.Name):
			v.Problem(key+"name", "%q cannot have a mode of its own, because PgBouncer accepts only ASCII letters, "+
				`digits, "_", "-" and "." in its name: set the mode of its database`, u.Name)
		case slices.Contains(seen, u.Name):
			v.Problem(key+"name", "%q is listed twice: remove one of the entries", u.Name)
		}
		seen = append(seen, u.Name)
		validateMode(v, key+"pool_mode", u.PoolMode)
	}
}
