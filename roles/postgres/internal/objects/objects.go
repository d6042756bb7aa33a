// Package objects brings the roles, tablespaces, databases, extensions and grants of a cluster to the
// state that the inventory describes. It runs SQL on the leader.
package objects

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/postgres/internal/tuning"
	"github.com/pgrun/pgrun/runner"
)

// mute keeps statements that carry verifiers out of the server's log and
// statistics, whatever auditing is on, for the session that they run in. What
// is decided when a transaction begins is set before that.
const mute = `SET log_statement = 'none';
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
	Extensions  []Extension // of all databases
	Parameters  tuning.Parameters
}

// Server runs scripts on the leader; postgres.Server is one.
type Server interface {
	Script(ctx context.Context, r modules.Reader, database, text string, values map[string]string) modules.Script
	Query(ctx context.Context, r modules.Reader, database, text string, values map[string]string, into any) error
}

// change is one that runs a script.
func change(s Server, summary, before, after, database, text string, values map[string]string) *modules.Change {
	return &modules.Change{
		Summary: summary, Before: []byte(before), After: []byte(after),
		Apply: func(ctx context.Context, h modules.Host) error {
			_, err := h.Exec(ctx, s.Script(ctx, h, database, text, values).Command())
			return err
		},
	}
}

// Ensure is postgres.Role.Objects.
func (w *Wanted) Ensure(ctx context.Context, t *runner.Target, s Server, own []Role, report bool,
	admits func(context.Context, *runner.Target) bool,
) error {
	roles, objects := Claimed(t.View)
	for _, role := range roles {
		if !has(own, role.Name) {
			own = append(own, role)
		}
	}
	v := w.survey(s, own)
	live, err := v.read(ctx, t)
	if err != nil {
		return err
	}
	for _, refuse := range []func() error{
		func() error { return w.refuseMissing(live, own) },
		func() error { return w.refuseClosed(live) },
		func() error { return w.RefuseUncreatable(ctx, t, s) },
		func() error { return w.refuseGoing(ctx, t, v, live) },
	} {
		if err := refuse(); err != nil {
			return err
		}
	}
	w.warn(t, live, own, report)
	if w.opens(live) && !admits(ctx, t) {
		w = &Wanted{}
	}
	steps := w.steps(t, v, own)
	for _, object := range objects {
		steps = append(steps, claimed(v, object))
	}
	return t.Ensure(ctx, steps...)
}

func has(roles []Role, name string) bool {
	return slices.ContainsFunc(roles, func(r Role) bool { return r.Name == name })
}

// warn names what stays as it is, and is not as described.
func (w *Wanted) warn(t *runner.Target, live *liveCluster, own []Role, report bool) {
	list := append([]string{undescribed(live)}, w.unusable(live, own)...)
	if report {
		list = append(list, w.undescribedSettings(live, own))
	}
	for _, what := range list {
		if what != "" {
			t.Warn("%s", what)
		}
	}
}

func (w *Wanted) steps(t *runner.Target, v *survey, own []Role) []modules.Module {
	var steps []modules.Module
	for _, role := range slices.Concat(own, present(w.Roles)) {
		steps = append(steps, role.step(t, v))
	}
	steps = append(steps, rewinds(v.Server, RewindUser), connects(v.Server, guests(own)))
	for _, role := range present(w.Roles) {
		for _, group := range role.MemberOf {
			steps = append(steps, membership(v, role.Name, group))
		}
		if role.MemberOfExact {
			steps = append(steps, role.noOthers(v))
		}
	}
	steps = append(steps, w.tablespaceSteps(t, v.Server)...)
	for _, db := range present(w.Databases) {
		steps = append(steps, db.step(v))
	}
	for _, c := range w.scopes() {
		steps = append(steps, c.step(v))
	}
	for _, db := range w.Databases {
		for _, e := range w.extensionsOf(db) {
			steps = append(steps, w.extension(t, v, e, db.Name))
		}
	}
	for _, db := range present(w.Databases) {
		for _, g := range db.Grants {
			steps = append(steps, g.step(t, v, db))
		}
	}
	return append(steps, w.going(v)...)
}

// Claimed are the database roles and objects that roles of the cluster's hosts
// need for themselves, each once.
func Claimed(v *runner.View) (roles []Role, objects []runner.Object) {
	for _, p := range append(v.Peers(), v.Partner().Hosts...) { // a standby cannot create its own
		for _, c := range p.Claims {
			for _, name := range c.Roles {
				if !has(roles, name) {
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

// claimed makes an object that a role of pgrun needs.
func claimed(v *survey, object runner.Object) modules.Module {
	return unless(v.Server, object.Name, object.Is, nil,
		v.exec("is not there, or differs", "", object.Name+"\n", object.Make, nil))
}

// unless is a step that makes a change unless a query in the database postgres answers true.
func unless(s Server, name, query string, values map[string]string, c *modules.Change) modules.Module {
	return modules.Func{Name: name, Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		var is bool
		if err := s.Query(ctx, r, "postgres", query, values, &is); err != nil || is {
			return nil, err
		}
		fresh := *c
		return &fresh, nil
	}}
}

// refuseMissing refuses roles that are named and nowhere made.
func (w *Wanted) refuseMissing(live *liveCluster, own []Role) error {
	made := slices.Concat(own, present(w.Roles))
	var missing []error
	need := func(use string, names ...string) {
		for _, name := range names {
			if _, there := live.Roles[name]; !there && !has(made, name) {
				missing = append(missing, noSuchRole(use, name))
			}
		}
	}
	for _, db := range present(w.Databases) {
		if db.Owner != "" {
			need("the database "+db.Name+" is to belong to", db.Owner)
		}
		need("the grants of the database "+db.Name+" name the role", db.roles()...)
	}
	for _, role := range present(w.Roles) {
		need("the role "+role.Name+" is to be a member of", role.MemberOf...)
	}
	return cmp.Or(missing...)
}

func noSuchRole(use, name string) error {
	return runner.Refusing("%s %s, and neither the inventory nor the cluster has such a role", use, name).
		Next("write it in postgres.roles").Next("or correct the name")
}

// extensionsOf are those of all databases and those of this one, which say
// more than those.
func (w *Wanted) extensionsOf(db Database) []Extension {
	if db.absent() {
		return nil
	}
	list := slices.Concat(db.Extensions, w.Extensions)
	byName := func(a, b Extension) int { return strings.Compare(a.Name, b.Name) }
	slices.SortStableFunc(list, byName)
	return slices.CompactFunc(list, func(a, b Extension) bool { return a.Name == b.Name })
}

// lines joins what a diff shows of an object.
func lines(list ...string) string { return strings.Join(list, "\n") + "\n" }

// Admitted is postgres.Admitted.
func Admitted(t *runner.Target, s Server, own []Role) []modules.Module {
	v := (&Wanted{}).survey(s, own)
	steps := make([]modules.Module, 0, len(own)+1)
	for _, role := range own {
		steps = append(steps, role.step(t, v))
	}
	return append(steps, rewinds(s, RewindUser))
}

// rewinds lets a role read the files that pg_rewind copies.
func rewinds(s Server, role string) modules.Module {
	functions := []string{
		"pg_catalog.pg_ls_dir(text, boolean, boolean)", "pg_catalog.pg_stat_file(text, boolean)",
		"pg_catalog.pg_read_binary_file(text)", "pg_catalog.pg_read_binary_file(text, bigint, bigint, boolean)",
	}
	// In check mode the role may only be about to be made.
	const read = `SELECT pg_catalog.to_json(CASE WHEN EXISTS (SELECT FROM pg_catalog.pg_roles
    WHERE rolname OPERATOR(pg_catalog.=) :'name') THEN NOT EXISTS (
  SELECT FROM pg_catalog.json_array_elements_text(:'functions'::pg_catalog.json) f
    WHERE NOT pg_catalog.has_function_privilege(:'name', f, 'execute'))
  ELSE false END);
`
	values := map[string]string{"name": role, "functions": inJSON(functions)}
	grant := "GRANT EXECUTE ON FUNCTION " + strings.Join(functions, ", ") + " TO :\"name\";\n"
	return unless(s, "role "+role+" may run pg_rewind", read, values,
		change(s, "it may not", "", lines(functions...), "postgres", grant, values))
}

// guests are the roles of Patroni, pgrun and the poolers that work in the database postgres,
// and need a privilege for that.
func guests(own []Role) []string {
	var names []string
	for _, role := range own {
		if role.Name != Superuser && role.Name != Replicator {
			names = append(names, role.Name)
		}
	}
	return names
}

// connects lets roles into the database postgres, also where public may not connect to it.
// Without that Patroni could not bring a former leader back, pgrun could not see whether
// clients can write, and poolers could not look up passwords.
func connects(s Server, roles []string) modules.Module {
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
	return unless(s, strings.Join(roles, ", ")+" may connect to the database postgres", read,
		map[string]string{"roles": inJSON(roles)},
		change(s, "they may not, or only as public", "", lines(roles...), "postgres", grant, values))
}

// opens reports whether the section has something for applications, and the cluster has nothing yet.
func (w *Wanted) opens(live *liveCluster) bool {
	roles := present(w.Roles)
	builtIn := func(d Database) bool { return d.Name == "postgres" || d.Name == "template1" }
	databases := slices.DeleteFunc(present(w.Databases), builtIn)
	return len(roles)+len(databases) > 0 && live.More == 0 &&
		!slices.ContainsFunc(roles, func(role Role) bool { return live.Roles[role.Name] != nil }) &&
		!slices.ContainsFunc(databases, func(d Database) bool { return live.Databases[d.Name] != nil })
}
