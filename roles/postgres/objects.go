package postgres

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/modules"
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

// Objects returns the steps that bring roles, databases and extensions to the
// state that the section describes. They run on the leader only. own are the
// roles that Patroni and pgrun use. What cannot be done is refused before
// anything is. report says whether settings that the inventory does not
// describe are named. admits is asked only while no application can use the cluster.
func (r *Role) Objects(ctx context.Context, t *runner.Target, s Server, own []DatabaseRole, report bool, admits Admission) error {
	roles, objects := Claimed(t.View)
	for _, role := range roles {
		if !slices.ContainsFunc(own, func(r DatabaseRole) bool { return r.Name == role.Name }) {
			own = append(own, role)
		}
	}
	v := r.survey(s, own)
	live, err := v.read(ctx, t)
	if err != nil {
		return err
	}
	if err := r.refuseMissing(live, own); err != nil {
		return err
	}
	if err := cmp.Or(r.refuseClosed(live), r.RefuseUncreatable(ctx, t, s)); err != nil {
		return err
	}
	if err := r.refuseGoing(ctx, t, v, live); err != nil {
		return err
	}
	r.warn(t, live, own, report)
	wanted := r
	if r.opens(live) && !admits(ctx, t) {
		wanted = &Role{}
	}
	if err := t.Ensure(ctx, wanted.steps(t, v, own)...); err != nil {
		return err
	}
	for _, object := range objects {
		if err := t.Ensure(ctx, claimed(v, object)); err != nil {
			return err
		}
	}
	return nil
}

// warn names what stays as it is, and is not as described.
func (r *Role) warn(t *runner.Target, live *liveCluster, own []DatabaseRole, report bool) {
	list := append([]string{undescribed(live)}, r.unusable(live, own)...)
	if report {
		list = append(list, r.undescribedSettings(live, own))
	}
	for _, what := range list {
		if what != "" {
			t.Warn("%s", what)
		}
	}
}

func (r *Role) steps(t *runner.Target, v *survey, own []DatabaseRole) []modules.Module {
	var steps []modules.Module
	for _, role := range slices.Concat(own, present(r.Roles)) {
		steps = append(steps, role.step(t, v))
	}
	steps = append(steps, rewinds(v.Server, RewindUser), connects(v.Server, guests(own)))
	for _, role := range present(r.Roles) {
		for _, group := range role.MemberOf {
			steps = append(steps, membership(v, role.Name, group))
		}
		if role.MemberOfExact {
			steps = append(steps, role.noOthers(v))
		}
	}
	steps = append(steps, r.tablespaceSteps(t, v.Server)...)
	for _, db := range present(r.Databases) {
		steps = append(steps, db.step(v))
	}
	for _, c := range r.scopes() {
		steps = append(steps, c.step(v))
	}
	for _, db := range r.Databases {
		for _, e := range r.extensionsOf(db) {
			steps = append(steps, r.extension(t, v, e, db.Name))
		}
	}
	for _, db := range present(r.Databases) {
		for _, g := range db.Grants {
			steps = append(steps, g.step(t, v, db))
		}
	}
	return append(steps, r.going(v)...)
}

// DatabaseNames are the databases of the section that are not to go.
func (r *Role) DatabaseNames() []string {
	var names []string
	for _, db := range present(r.Databases) {
		names = append(names, db.Name)
	}
	return names
}

// Claimed are the database roles and objects that roles of the cluster's hosts
// need for themselves, each once.
func Claimed(v *runner.View) (roles []DatabaseRole, objects []runner.Object) {
	for _, p := range v.Peers() {
		for _, c := range p.Claims {
			for _, name := range c.Roles {
				if !slices.ContainsFunc(roles, func(r DatabaseRole) bool { return r.Name == name }) {
					roles = append(roles, DatabaseRole{Name: name})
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
	return modules.Func{Name: object.Name, Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		var is bool
		if err := v.Query(ctx, r, "postgres", object.Is, nil, &is); err != nil || is {
			return nil, err
		}
		return v.exec("is not there, or differs", "", object.Name+"\n", object.Make, nil), nil
	}}
}

// refuseMissing refuses roles that are named and nowhere made.
func (r *Role) refuseMissing(live *liveCluster, own []DatabaseRole) error {
	known := map[string]bool{}
	for name := range live.Roles {
		known[name] = true
	}
	for _, role := range slices.Concat(own, present(r.Roles)) {
		known[role.Name] = true
	}
	refuse := func(name, use string) error {
		if known[name] {
			return nil
		}
		return runner.Refuse("%s %s, and neither the inventory nor the cluster has such a role: write it in postgres.roles, or correct the name", use, name)
	}
	var missing []error
	for _, db := range r.Databases {
		if db.absent() {
			continue
		}
		if db.Owner != "" {
			missing = append(missing, refuse(db.Owner, "the database "+db.Name+" is to belong to"))
		}
		for _, name := range db.roles() {
			missing = append(missing, refuse(name, "the grants of the database "+db.Name+" name the role"))
		}
	}
	for _, role := range present(r.Roles) {
		for _, group := range role.MemberOf {
			missing = append(missing, refuse(group, "the role "+role.Name+" is to be a member of"))
		}
	}
	return cmp.Or(missing...)
}

// extensionsOf are those of all databases and those of this one, which say
// more than those.
func (r *Role) extensionsOf(db Database) []Extension {
	if db.absent() {
		return nil
	}
	list := slices.Concat(db.Extensions, r.Extensions)
	byName := func(a, b Extension) int { return strings.Compare(a.Name, b.Name) }
	slices.SortStableFunc(list, byName)
	return slices.CompactFunc(list, func(a, b Extension) bool { return a.Name == b.Name })
}

// lines joins what a diff shows of an object.
func lines(list ...string) string { return strings.Join(list, "\n") + "\n" }

// Own are the roles that Patroni makes with a new cluster, as it makes them:
// in a cluster that it took over they may be missing.
func Own(superuser, replication, rewind config.Secret) []DatabaseRole {
	return []DatabaseRole{
		{Name: Superuser, Password: superuser, Superuser: true, CreateDB: true, CreateRole: true, Replication: true, BypassRLS: true},
		{Name: Replicator, Password: replication, Replication: true},
		{Name: RewindUser, Password: rewind},
	}
}

// Admitted are the steps after which the roles of Patroni have these passwords. They are for a server that has the data of
// another time, and runs alone.
func Admitted(t *runner.Target, s Server, own []DatabaseRole) []modules.Module {
	v := (&Role{}).survey(s, own)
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
	const read = `SELECT pg_catalog.to_json(CASE WHEN EXISTS (SELECT FROM pg_catalog.pg_roles WHERE rolname OPERATOR(pg_catalog.=) :'name') THEN NOT EXISTS (
  SELECT FROM pg_catalog.json_array_elements_text(:'functions'::pg_catalog.json) f WHERE NOT pg_catalog.has_function_privilege(:'name', f, 'execute'))
  ELSE false END);
`
	return modules.Func{Name: "role " + role + " may run pg_rewind", Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		var may bool
		values := map[string]string{"name": role, "functions": inJSON(functions)}
		if err := s.Query(ctx, r, "postgres", read, values, &may); err != nil || may {
			return nil, err
		}
		return s.exec("it may not", "", lines(functions...), "postgres",
			"GRANT EXECUTE ON FUNCTION "+strings.Join(functions, ", ")+" TO :\"name\";\n", values), nil
	}}
}

// guests are the roles of Patroni, pgrun and the poolers that work in the database postgres,
// and need a privilege for that.
func guests(own []DatabaseRole) []string {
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
	const read = `SELECT pg_catalog.to_json(NOT EXISTS (SELECT FROM pg_catalog.json_array_elements_text(:'roles'::pg_catalog.json) n WHERE NOT EXISTS (
  SELECT FROM pg_catalog.pg_roles r, pg_catalog.pg_database d, pg_catalog.aclexplode(d.datacl) a
  WHERE r.rolname::pg_catalog.text OPERATOR(pg_catalog.=) n AND d.datname OPERATOR(pg_catalog.=) 'postgres'
    AND a.grantee OPERATOR(pg_catalog.=) r.oid AND a.privilege_type OPERATOR(pg_catalog.=) 'CONNECT')));
`
	return modules.Func{Name: strings.Join(roles, ", ") + " may connect to the database postgres", Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		var may bool
		if err := s.Query(ctx, r, "postgres", read, map[string]string{"roles": inJSON(roles)}, &may); err != nil || may {
			return nil, err
		}
		values, names := map[string]string{}, make([]string, len(roles))
		for i, role := range roles {
			key := fmt.Sprint("role", i)
			values[key], names[i] = role, `:"`+key+`"`
		}
		return s.exec("they may not, or only as public", "", lines(roles...), "postgres", "GRANT CONNECT ON DATABASE postgres TO "+strings.Join(names, ", ")+";\n", values), nil
	}}
}

// Admission reports whether a cluster may get its first roles and databases for applications.
type Admission func(context.Context, *runner.Target) bool

// opens reports whether the section has something for applications, and the cluster has nothing yet.
func (r *Role) opens(live *liveCluster) bool {
	roles := present(r.Roles)
	databases := slices.DeleteFunc(r.DatabaseNames(), func(name string) bool { return name == "postgres" || name == "template1" })
	return len(roles)+len(databases) > 0 && live.More == 0 &&
		!slices.ContainsFunc(roles, func(role DatabaseRole) bool { return live.Roles[role.Name] != nil }) &&
		!slices.ContainsFunc(databases, func(name string) bool { return live.Databases[name] != nil })
}

// Logins returns the roles of the inventory that can log in with a password, owners of
// databases first.
func (r *Role) Logins() []runner.Login {
	var owners, others []runner.Login
	for _, role := range r.Roles {
		if role.NoLogin || role.State == stateAbsent || !role.Password.IsSet() {
			continue
		}
		i := slices.IndexFunc(r.Databases, func(d Database) bool { return d.Owner == role.Name && d.State != stateAbsent })
		if i < 0 {
			others = append(others, runner.Login{Role: role.Name, Database: "postgres", Password: role.Password})
			continue
		}
		owners = append(owners, runner.Login{Role: role.Name, Database: r.Databases[i].Name, Password: role.Password})
	}
	return append(owners, others...)
}
