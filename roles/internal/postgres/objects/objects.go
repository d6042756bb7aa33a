// Package objects converges a cluster's roles, tablespaces, databases, extensions and grants to the state that the
// inventory describes. It runs SQL on the leader.
package objects

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/postgres/tuning"
	"github.com/pgrun/pgrun/runner"
)

// suppressLogging keeps statements with password verifiers out of the server's log and statistics for one session, even
// if auditing is on. The settings come before BEGIN, because some are evaluated when a transaction starts.
const suppressLogging = `SET log_statement = 'none';
SET log_min_duration_statement = -1;
SET log_min_duration_sample = -1;
SET log_transaction_sample_rate = 0;
SET log_min_error_statement = 'panic';
SET pg_stat_statements.track_utility = 'off';
SET pgaudit.log = 'none';
BEGIN;
`

// Wanted is what the inventory describes. The types of package postgres document the fields.
type Wanted struct {
	Roles       []Role
	Tablespaces []Tablespace
	Databases   []Database
	Extensions  []Extension // for all databases
	Parameters  tuning.Parameters

	index *roleIndex // see indexRoles
}

// Server runs scripts on the leader. postgres.Server implements it.
type Server interface {
	Script(ctx context.Context, r modules.Reader, database, text string, values map[string]string) modules.Script
	Query(ctx context.Context, r modules.Reader, database, text string, values map[string]string, into any) error
}

// withoutEventTriggers precedes DDL, since a server before 17 has no event_triggers setting. It also turns off ordinary
// triggers and foreign keys, so an extension's own script must run without it.
const withoutEventTriggers = "SET session_replication_role = replica;\n"

// description is how a change is shown: on the screen, in JSON, and as a diff.
type description struct {
	label                  modules.Label
	summary, before, after string
}

// sqlChange returns a change that runs a script.
func sqlChange(s Server, d description, database, text string, values map[string]string) *modules.Change {
	return &modules.Change{
		Label: d.label, Summary: d.summary, Before: []byte(d.before), After: []byte(d.after),
		Apply: func(ctx context.Context, h modules.Host) error {
			_, err := h.Exec(ctx, s.Script(ctx, h, database, withoutEventTriggers+text, values).Command())
			return err
		},
	}
}

// Ensure makes the database roles, databases and extensions match the inventory. See postgres.Role.Objects for the
// arguments.
func (w *Wanted) Ensure(ctx context.Context, t *runner.Target, s Server, own []Role, report bool,
	admits func(context.Context, *runner.Target) bool,
) error {
	roles, objects := Claimed(t.View)
	for _, role := range roles {
		if !hasRole(own, role.Name) {
			own = append(own, role)
		}
	}
	locked := &lockedDatabases{}
	s = lockAwareServer{s, locked}
	v := w.newCatalogCache(s, own)
	live, err := v.readCluster(ctx, t)
	if err != nil {
		return err
	}
	live.markClosed(locked)
	w = w.skipBarred(ctx, t, live.Barred)
	for _, refuse := range []func() error{
		func() error { return w.refuseMissing(live, own) },
		func() error { return w.RefuseUncreatable(ctx, t, s) },
		func() error { return w.refuseUnsafeDrops(ctx, t, v, live) },
	} {
		if err := refuse(); err != nil {
			return err
		}
	}
	halfMoved, err := w.describeOwnerChanges(ctx, t, s, live)
	if err != nil {
		return err
	}
	for _, warning := range halfMoved {
		t.Warn("%s", warning)
	}
	w.warnOfDrift(t, live, own, report)
	if w.addsFirstAppObjects(live) && !admits(ctx, t) {
		w = &Wanted{}
	}
	steps := w.allSteps(t, v, own)
	for _, object := range objects {
		steps = append(steps, claimedObjectStep(v, object))
	}
	return t.Ensure(ctx, append(steps, w.hardeningSteps(t, s, live.Barred)...)...)
}

func hasRole(roles []Role, name string) bool {
	return slices.ContainsFunc(roles, func(r Role) bool { return r.Name == name })
}

// warnOfDrift warns about differences from the inventory that pgrun leaves unchanged.
func (w *Wanted) warnOfDrift(t *runner.Target, live *liveCluster, own []Role, report bool) {
	list := append([]string{unmanagedRolesWarning(live)}, w.unusableWarnings(live, own)...)
	if report {
		list = append(list, w.unmanagedSettingsWarning(live, own), w.unmanagedMembershipsWarning(live))
	}
	for _, what := range list {
		if what != "" {
			t.Warn("%s", what)
		}
	}
}

func (w *Wanted) allSteps(t *runner.Target, v *catalogCache, own []Role) []modules.Module {
	var steps []modules.Module
	for _, role := range slices.Concat(own, withoutAbsent(w.Roles)) {
		steps = append(steps, role.ensureStep(t, v))
	}
	steps = append(steps, rewindGrantStep(v.Server, pgusers.RewindUser),
		connectGrantStep(v.Server, rolesNeedingConnect(own)))
	for _, role := range withoutAbsent(w.Roles) {
		for _, group := range role.MemberOf {
			steps = append(steps, membershipStep(v, role.Name, group))
		}
		if role.MemberOfExact {
			steps = append(steps, role.exactMembershipStep(v))
		}
	}
	steps = append(steps, w.tablespaceSteps(t, v.Server)...)
	for _, db := range withoutAbsent(w.Databases) {
		steps = append(steps, db.ensureStep(v))
	}
	for _, c := range w.managedScopes() {
		steps = append(steps, c.ensureStep(v))
	}
	return slices.Concat(steps, w.stepsInDatabases(t, v), w.dropSteps(v))
}

func (w *Wanted) stepsInDatabase(t notifier, v *catalogCache, db Database) (steps []modules.Module) {
	for _, s := range db.Schemas {
		steps = append(steps, skipIfLocked(t, s.ensureStep(v, db)))
	}
	for _, e := range w.extensionsOf(db) {
		steps = append(steps, skipIfLocked(t, w.extensionStep(t, v, e, db.Name)))
	}
	for _, g := range db.Grants {
		steps = append(steps, skipIfLocked(t, g.ensureStep(t, v, db)))
	}
	return steps
}

// Claimed returns the database roles and SQL objects needed by the services that pgrun installs, without duplicates.
func Claimed(v *runner.View) (roles []Role, objects []runner.Object) {
	for _, p := range append(v.Peers(), v.Partner().Hosts...) { // include the partner: a standby cluster is read-only
		for _, c := range p.Claims {
			for _, name := range c.Roles {
				if !hasRole(roles, name) {
					roles = append(roles, Role{Name: name})
				}
			}
			for _, object := range c.Objects {
				if !slices.ContainsFunc(objects, func(o runner.Object) bool { return o.Name == object.Name }) {
					objects = append(objects, object)
				}
			}
		}
	}
	return roles, objects
}

// claimedObjectStep returns the step that creates an SQL object for one of the services that pgrun installs.
func claimedObjectStep(v *catalogCache, object runner.Object) modules.Module {
	shown := description{
		label: modules.Verb("define").Of(object.Name), summary: "does not exist, or differs", after: object.Name + "\n",
	}
	return changeUnless(v.Server, object.Name, object.Is, nil, v.scriptChange(shown, object.Make, nil))
}

// changeUnless returns a step that runs query in the postgres database. If the result is true, the step does nothing;
// otherwise it applies c.
func changeUnless(s Server, name, query string, values map[string]string, c *modules.Change) modules.Module {
	return modules.Func{Name: name, Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		var is bool
		if err := s.Query(ctx, r, "postgres", query, values, &is); err != nil || is {
			return nil, err
		}
		fresh := *c
		return &fresh, nil
	}}
}

// refuseMissing refuses references to roles that neither exist nor will be created.
func (w *Wanted) refuseMissing(live *liveCluster, own []Role) error {
	made := slices.Concat(own, withoutAbsent(w.Roles))
	var missing []error
	need := func(use string, names ...string) {
		for _, name := range names {
			if _, there := live.Roles[name]; !there && !hasRole(made, name) {
				missing = append(missing, noSuchRole(use, name))
			}
		}
	}
	for _, db := range withoutAbsent(w.Databases) {
		if db.Owner != "" {
			need("the database "+db.Name+" should be owned by", db.Owner)
		}
		need("the grants of the database "+db.Name+" name the role", db.referencedRoles()...)
		need("a schema of the database "+db.Name+" should be owned by", db.schemaOwners()...)
	}
	for _, role := range withoutAbsent(w.Roles) {
		need("the role "+role.Name+" should be a member of", role.MemberOf...)
	}
	return cmp.Or(missing...)
}

func noSuchRole(use, name string) error {
	return runner.Refusing("%s %s, but neither the inventory nor the cluster has such a role", use, name).
		Next("add the role to postgres.roles").Next("or correct the name")
}

// extensionsOf merges the extensions for all databases with this database's own, which take precedence.
func (w *Wanted) extensionsOf(db Database) []Extension {
	if db.isAbsent() {
		return nil
	}
	list := slices.Concat(db.Extensions, w.Extensions)
	byName := func(a, b Extension) int { return strings.Compare(a.Name, b.Name) }
	slices.SortStableFunc(list, byName)
	return slices.CompactFunc(list, func(a, b Extension) bool { return a.Name == b.Name })
}

// joinLines formats an object's properties for a diff.
func joinLines(list ...string) string { return strings.Join(list, "\n") + "\n" }

// Admitted returns the steps that let Patroni's database roles log in to a server restored from a backup.
func Admitted(t *runner.Target, s Server, own []Role) []modules.Module {
	v := (&Wanted{}).newCatalogCache(s, own)
	steps := make([]modules.Module, 0, len(own)+1)
	for _, role := range own {
		steps = append(steps, role.ensureStep(t, v))
	}
	return append(steps, rewindGrantStep(s, pgusers.RewindUser))
}

// rewindGrantStep lets a role read the files that pg_rewind copies.
func rewindGrantStep(s Server, role string) modules.Module {
	functions := []string{
		"pg_catalog.pg_ls_dir(text, boolean, boolean)", "pg_catalog.pg_stat_file(text, boolean)",
		"pg_catalog.pg_read_binary_file(text)", "pg_catalog.pg_read_binary_file(text, bigint, bigint, boolean)",
	}
	// In check mode the role may not have been created yet.
	const read = `SELECT pg_catalog.to_json(CASE WHEN EXISTS (SELECT FROM pg_catalog.pg_roles
    WHERE rolname OPERATOR(pg_catalog.=) :'name') THEN NOT EXISTS (
  SELECT FROM pg_catalog.json_array_elements_text(:'functions'::pg_catalog.json) f
    WHERE NOT pg_catalog.has_function_privilege(:'name', f, 'execute'))
  ELSE false END);
`
	values := map[string]string{"name": role, "functions": inJSON(functions)}
	grant := "GRANT EXECUTE ON FUNCTION " + strings.Join(functions, ", ") + " TO :\"name\";\n"
	shown := description{
		label:   modules.Verb("grant").Of("EXECUTE on pg_rewind's functions to " + role),
		summary: "privileges are missing", after: joinLines(functions...),
	}
	return changeUnless(s, "role "+role+" may run pg_rewind", read, values,
		sqlChange(s, shown, "postgres", grant, values))
}

// rolesNeedingConnect returns the roles of Patroni, pgrun and the poolers that need the CONNECT privilege on the
// postgres database.
func rolesNeedingConnect(own []Role) []string {
	var names []string
	for _, role := range own {
		if role.Name != pgusers.Superuser && role.Name != pgusers.Replicator {
			names = append(names, role.Name)
		}
	}
	return names
}

// connectGrantStep lets roles connect to the postgres database even if PUBLIC may not. Otherwise Patroni could not
// rewind a former leader, pgrun could not check whether clients can write, and poolers could not look up passwords.
func connectGrantStep(s Server, roles []string) modules.Module {
	const read = `SELECT pg_catalog.to_json(NOT EXISTS (SELECT
    FROM pg_catalog.json_array_elements_text(:'roles'::pg_catalog.json) n WHERE NOT EXISTS (
  SELECT FROM pg_catalog.pg_roles r, pg_catalog.pg_database d, pg_catalog.aclexplode(d.datacl) a
  WHERE r.rolname::pg_catalog.text OPERATOR(pg_catalog.=) n AND d.datname OPERATOR(pg_catalog.=) 'postgres'
    AND a.grantee OPERATOR(pg_catalog.=) r.oid AND a.privilege_type OPERATOR(pg_catalog.=) 'CONNECT')));
`
	values, names := map[string]string{}, make([]string, len(roles))
	for i, role := range roles {
		key := fmt.Sprint("role", i)
		values[key], names[i] = role, `:"`+key+`"`
	}
	grant := "GRANT CONNECT ON DATABASE postgres TO " + strings.Join(names, ", ") + ";\n"
	shown := description{
		label:   modules.Verb("grant").Of("CONNECT on database postgres to " + strings.Join(roles, ", ")),
		summary: "CONNECT is not granted to them directly", after: joinLines(roles...),
	}
	return changeUnless(s, strings.Join(roles, ", ")+" may connect to the database postgres", read,
		map[string]string{"roles": inJSON(roles)},
		sqlChange(s, shown, "postgres", grant, values))
}

// addsFirstAppObjects reports whether the inventory has roles or databases for applications, but the cluster has none
// yet.
func (w *Wanted) addsFirstAppObjects(live *liveCluster) bool {
	roles := withoutAbsent(w.Roles)
	builtIn := func(d Database) bool { return d.Name == "postgres" || d.Name == "template1" }
	databases := slices.DeleteFunc(withoutAbsent(w.Databases), builtIn)
	return len(roles)+len(databases) > 0 && live.More == 0 &&
		!slices.ContainsFunc(roles, func(role Role) bool { return live.Roles[role.Name] != nil }) &&
		!slices.ContainsFunc(databases, func(d Database) bool { return live.Databases[d.Name] != nil })
}
