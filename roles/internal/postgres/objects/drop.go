package objects

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/runner"
)

// The states of an object.
const (
	Present = "present"
	Absent  = "absent"
)

func withoutAbsent[T interface{ isAbsent() bool }](list []T) []T {
	return slices.DeleteFunc(slices.Clone(list), T.isAbsent)
}

func (d Role) isAbsent() bool { return d.State == Absent }

func (d Database) isAbsent() bool { return d.State == Absent }

// owns is the Kind of the objects that a role owns.
const owns = "o"

// roleDependency counts objects that prevent dropping a role.
type roleDependency struct {
	Role     string `json:"role"`
	Database string `json:"database"` // "" for shared objects
	Kind     string `json:"kind"`     // "o" for ownership, anything else for privileges
	Count    int    `json:"count"`
}

const readDependencies = `SELECT coalesce(pg_catalog.json_agg(h), '[]'::pg_catalog.json) FROM (
  SELECT r.rolname AS role, coalesce(d.datname, '') AS database, s.deptype AS kind, pg_catalog.count(*) AS count
  FROM pg_catalog.pg_shdepend s JOIN pg_catalog.pg_roles r ON r.oid OPERATOR(pg_catalog.=) s.refobjid
  JOIN pg_catalog.json_array_elements_text(:'roles'::pg_catalog.json) w ON w OPERATOR(pg_catalog.=) r.rolname
  LEFT JOIN pg_catalog.pg_database d ON d.oid OPERATOR(pg_catalog.=) s.dbid
  WHERE s.refclassid OPERATOR(pg_catalog.=) 'pg_catalog.pg_authid'::pg_catalog.regclass
    AND NOT EXISTS (SELECT FROM pg_catalog.json_array_elements_text(:'databases'::pg_catalog.json) g
      JOIN pg_catalog.pg_database b ON b.datname OPERATOR(pg_catalog.=) g WHERE b.oid OPERATOR(pg_catalog.=) s.dbid
      OR s.classid OPERATOR(pg_catalog.=) 'pg_catalog.pg_database'::pg_catalog.regclass
        AND b.oid OPERATOR(pg_catalog.=) s.objid)
  GROUP BY 1, 2, 3 ORDER BY 1, 2, 3) h;
`

// readDependentObjects describes a few of the objects that depend on a role, in one database or among the shared
// objects.
const readDependentObjects = `SELECT coalesce(pg_catalog.json_agg(o), '[]'::pg_catalog.json) FROM (
  SELECT pg_catalog.pg_describe_object(s.classid, s.objid, s.objsubid) AS o
  FROM pg_catalog.pg_shdepend s JOIN pg_catalog.pg_roles r ON r.oid OPERATOR(pg_catalog.=) s.refobjid
  LEFT JOIN pg_catalog.pg_database d ON d.oid OPERATOR(pg_catalog.=) s.dbid
  WHERE s.refclassid OPERATOR(pg_catalog.=) 'pg_catalog.pg_authid'::pg_catalog.regclass
    AND r.rolname OPERATOR(pg_catalog.=) :'role'
    AND s.deptype OPERATOR(pg_catalog.=) :'kind' AND coalesce(d.datname, '') OPERATOR(pg_catalog.=) :'database'
  ORDER BY s.classid, s.objid LIMIT 3) few;
`

// describeObjects describes the dependency, naming some of the objects.
func (h roleDependency) describeObjects(names []string) string {
	what := "has privileges on"
	if h.Kind == owns {
		what = "owns"
	}
	where := " in the database " + journald.Clean(h.Database)
	if h.Database == "" {
		where = " that all databases share"
	}
	names = slices.Clone(names)
	for i, name := range names {
		names[i] = journald.Clean(name)
	}
	if n := h.Count - len(names); len(names) > 0 && n > 0 {
		names = append(names, fmt.Sprintf("%d more", n))
	}
	noun := "objects"
	if h.Count == 1 {
		noun = "object"
	}
	text := fmt.Sprintf("%s %s %d %s%s", journald.Clean(h.Role), what, h.Count, noun, where)
	if len(names) > 0 {
		text += " (" + strings.Join(names, ", ") + ")"
	}
	return text
}

// refuseUnsafeDrops checks that the roles and databases with `state: absent` can be dropped safely. It refuses to drop
// a role that still owns objects, since they may hold data.
func (w *Wanted) refuseUnsafeDrops(ctx context.Context, reader modules.Reader, v *catalogCache,
	live *liveCluster) error {
	databases := []string{}
	for _, db := range w.Databases {
		if there := live.Databases[db.Name]; db.isAbsent() && there != nil {
			if err := db.checkDrop(there); err != nil {
				return err
			}
			databases = append(databases, db.Name)
		}
	}
	roles := []string{}
	for _, role := range w.Roles {
		if there := live.Roles[role.Name]; role.isAbsent() && there != nil {
			if there.Sessions > 0 {
				return role.refuseSessions(there)
			}
			roles = append(roles, role.Name)
		}
	}
	if len(roles) == 0 {
		return nil
	}
	return w.refuseDependencies(ctx, reader, v, roles, databases)
}

// poolerCloses explains sessions that no client has: a pooler keeps its connections for the next one.
const poolerCloses = "PgBouncer keeps them for its clients, and closes each a minute after its last use"

// refuseSessions refuses to drop a role that is in use. A pool's idle connection counts, since the server cannot tell
// whether a client is between two transactions.
func (d Role) refuseSessions(live *liveRole) error {
	refusal := runner.Refusing("role %q has %d open sessions and cannot be dropped", d.Name, live.Sessions)
	if live.Pooled == live.Sessions {
		return refusal.Because(poolerCloses).Next("if no client uses the role any more, run this again in a minute")
	}
	return refusal.Next("first set `nologin: true` on the role to block new sessions").
		Next("to end the sessions, run `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = %s`",
			quote.Literal(d.Name)).
		// Without application_name_add_host, the server cannot tell a pooler's sessions from others.
		Next("or, if they are idle at PgBouncer, wait until it closes them, a minute after their last use")
}

// adviseRelease returns the statements that free a role from its objects and privileges in each database.
func (w *Wanted) adviseRelease(held []roleDependency) (steps []advice.Text) {
	for _, h := range held {
		ownsMore := slices.ContainsFunc(held, func(other roleDependency) bool {
			return other.Role == h.Role && other.Database == h.Database && other.Kind == owns
		})
		purpose, statements := "to revoke the role's privileges", advice.Format("run `DROP OWNED BY %s`",
			quote.ShownIdentifier(h.Role))
		if ownsMore {
			purpose = "to transfer the role's objects and then revoke its privileges"
			statements = advice.Format("run `REASSIGN OWNED BY %s TO %s` and then %s",
				quote.ShownIdentifier(h.Role), w.chooseHeir(h.Database), statements)
		}
		database := quote.ShownIdentifier(cmp.Or(h.Database, "postgres"))
		step := advice.Format("%s, connect to database %s and %s", purpose, database, statements)
		if !slices.ContainsFunc(steps, step.Equal) {
			steps = append(steps, step)
		}
	}
	return steps
}

// chooseHeir returns the database's owner in the inventory, or a placeholder. The superuser is no default: functions
// with SECURITY DEFINER would get its rights.
func (w *Wanted) chooseHeir(database string) string {
	for _, db := range w.Databases {
		if db.Name == database && db.Owner != "" && db.Owner != pgusers.Superuser {
			return quote.ShownIdentifier(db.Owner)
		}
	}
	return "NEW_OWNER"
}

// refuseDependencies refuses to drop roles that objects depend on, and lists those objects. It ignores databases that
// are dropped too.
func (w *Wanted) refuseDependencies(
	ctx context.Context, reader modules.Reader, v *catalogCache, roles, databases []string,
) error {
	var held []roleDependency
	if err := v.Query(ctx, reader, "postgres", readDependencies, map[string]string{"roles": inJSON(roles),
		"databases": inJSON(databases)}, &held); err != nil {
		return err
	}
	var list []string
	for _, h := range held {
		var names []string
		values := map[string]string{"role": h.Role, "kind": h.Kind, "database": h.Database}
		if err := v.Query(ctx, reader, cmp.Or(h.Database, "postgres"), readDependentObjects, values, &names); err != nil {
			return err
		}
		list = append(list, h.describeObjects(names))
	}
	if len(list) == 0 {
		return nil
	}
	refusal := runner.Refusing("roles with state: absent cannot be dropped while objects depend on them").
		Because("%s", strings.Join(list, "; "))
	return refusal.Advise(w.adviseRelease(held)...).Next("or set `nologin: true` instead of `state: absent`")
}

// checkDrop returns an error if the database must not be dropped. The operator must confirm the drop by setting
// drop_data to the database's name, so that one wrong line in the inventory cannot delete data.
func (d Database) checkDrop(live *liveDatabase) error {
	switch {
	case d.DropData != d.Name:
		return runner.Refusing("database %q has state: absent, and dropping it deletes its data", d.Name).
			Next("to confirm, also set drop_data: %s", d.Name)
	case live.Sessions > 0:
		return runner.Refusing("database %q has %d open sessions and cannot be dropped", d.Name, live.Sessions).
			Next("stop its clients first").
			Next("or, if they have stopped, wait until PgBouncer closes its own connections, a minute after their last use")
	}
	return nil
}

// dropSteps drops databases, then roles.
func (w *Wanted) dropSteps(v *catalogCache) []modules.Module {
	var steps []modules.Module
	drop := func(what, name, text string, there func(*liveCluster) bool) {
		steps = append(steps, v.newStep("no "+what+" "+name, func(live *liveCluster) (*modules.Change, error) {
			if !there(live) {
				return nil, nil
			}
			shown := description{
				label: modules.VerbDrop.Of(what + " " + name), summary: "state: absent drops it", before: name + "\n",
			}
			return v.scriptChange(shown, text, map[string]string{"name": name}), nil
		}))
	}
	for _, db := range w.Databases {
		if db.isAbsent() {
			drop("database", db.Name, "DROP DATABASE :\"name\";\n",
				func(l *liveCluster) bool { return l.Databases[db.Name] != nil })
		}
	}
	for _, role := range w.Roles {
		if role.isAbsent() {
			drop("role", role.Name, "DROP ROLE :\"name\";\n", func(l *liveCluster) bool { return l.Roles[role.Name] != nil })
		}
	}
	return steps
}
