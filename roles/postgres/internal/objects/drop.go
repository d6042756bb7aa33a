package objects

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// The states of an object.
const (
	Present = "present"
	Absent  = "absent"
)

func present[T interface{ absent() bool }](list []T) []T {
	return slices.DeleteFunc(slices.Clone(list), T.absent)
}

func (d Role) absent() bool { return d.State == Absent }

func (d Database) absent() bool { return d.State == Absent }

// holding is what keeps a role from being dropped.
type holding struct {
	Role     string `json:"role"`
	Database string `json:"database"` // "" is what all databases share
	Kind     string `json:"kind"`     // o: it owns, else it has privileges on
	Count    int    `json:"count"`
}

const readHoldings = `SELECT coalesce(pg_catalog.json_agg(h), '[]'::pg_catalog.json) FROM (
  SELECT r.rolname AS role, coalesce(d.datname, '') AS database, s.deptype AS kind, pg_catalog.count(*) AS count
  FROM pg_catalog.pg_shdepend s JOIN pg_catalog.pg_roles r ON r.oid OPERATOR(pg_catalog.=) s.refobjid
  JOIN pg_catalog.json_array_elements_text(:'roles'::pg_catalog.json) w ON w OPERATOR(pg_catalog.=) r.rolname
  LEFT JOIN pg_catalog.pg_database d ON d.oid OPERATOR(pg_catalog.=) s.dbid
  WHERE s.refclassid OPERATOR(pg_catalog.=) 'pg_catalog.pg_authid'::pg_catalog.regclass
    AND NOT EXISTS (SELECT FROM pg_catalog.json_array_elements_text(:'databases'::pg_catalog.json) g
      JOIN pg_catalog.pg_database b ON b.datname OPERATOR(pg_catalog.=) g WHERE b.oid OPERATOR(pg_catalog.=) s.dbid
      OR s.classid OPERATOR(pg_catalog.=) 'pg_catalog.pg_database'::pg_catalog.regclass AND b.oid OPERATOR(pg_catalog.=) s.objid)
  GROUP BY 1, 2, 3 ORDER BY 1, 2, 3) h;
`

// readHeld describes some of the objects that a role holds, in the database
// that is asked or shared by all databases.
const readHeld = `SELECT coalesce(pg_catalog.json_agg(o), '[]'::pg_catalog.json) FROM (
  SELECT pg_catalog.pg_describe_object(s.classid, s.objid, s.objsubid) AS o
  FROM pg_catalog.pg_shdepend s JOIN pg_catalog.pg_roles r ON r.oid OPERATOR(pg_catalog.=) s.refobjid
  LEFT JOIN pg_catalog.pg_database d ON d.oid OPERATOR(pg_catalog.=) s.dbid
  WHERE s.refclassid OPERATOR(pg_catalog.=) 'pg_catalog.pg_authid'::pg_catalog.regclass AND r.rolname OPERATOR(pg_catalog.=) :'role'
    AND s.deptype OPERATOR(pg_catalog.=) :'kind' AND coalesce(d.datname, '') OPERATOR(pg_catalog.=) :'database'
  ORDER BY s.classid, s.objid LIMIT 3) few;
`

// describe says what is held, some of it by name.
func (h holding) describe(names []string) string {
	what := "has privileges on"
	if h.Kind == "o" {
		what = "owns"
	}
	where := " in the database " + h.Database
	if h.Database == "" {
		where = " that all databases share"
	}
	if n := h.Count - len(names); len(names) > 0 && n > 0 {
		names = append(names, fmt.Sprintf("%d more", n))
	}
	text := fmt.Sprintf("%s %s %d objects%s", h.Role, what, h.Count, where)
	if len(names) > 0 {
		text += " (" + strings.Join(names, ", ") + ")"
	}
	return text
}

// refuseGoing refuses what cannot go, or should not, before anything is
// changed. What a role owns is not dropped with it: that is data.
func (w *Wanted) refuseGoing(ctx context.Context, reader modules.Reader, v *survey, live *liveCluster) error {
	databases := []string{}
	for _, db := range w.Databases {
		if there := live.Databases[db.Name]; db.absent() && there != nil {
			if err := db.mayGo(there); err != nil {
				return err
			}
			databases = append(databases, db.Name)
		}
	}
	roles := []string{}
	for _, role := range w.Roles {
		if there := live.Roles[role.Name]; role.absent() && there != nil {
			if there.Sessions > 0 {
				return runner.Refusing("the role %s has %d open sessions and cannot go", role.Name, there.Sessions).
					Next("write nologin: true first, which keeps it out").Next("end them by pg_terminate_backend")
			}
			roles = append(roles, role.Name)
		}
	}
	if len(roles) == 0 {
		return nil
	}
	return refuseHolding(ctx, reader, v, roles, databases)
}

// refuseHolding lists all that the roles hold, but for databases that go too.
func refuseHolding(ctx context.Context, reader modules.Reader, v *survey, roles, databases []string) error {
	var held []holding
	if err := v.Query(ctx, reader, "postgres", readHoldings, map[string]string{"roles": inJSON(roles), "databases": inJSON(databases)}, &held); err != nil {
		return err
	}
	var list []string
	for _, h := range held {
		var names []string
		values := map[string]string{"role": h.Role, "kind": h.Kind, "database": h.Database}
		if err := v.Query(ctx, reader, cmp.Or(h.Database, "postgres"), readHeld, values, &names); err != nil {
			return err
		}
		list = append(list, h.describe(names))
	}
	if len(list) == 0 {
		return nil
	}
	return runner.Refusing("roles with state: absent cannot go").Because("%s", strings.Join(list, "; ")).
		Next("in each of these databases, REASSIGN OWNED BY the role TO another, " +
			"then DROP OWNED BY it, which then takes privileges back only").
		Next("or write nologin: true instead of state: absent")
}

// mayGo asks for the name twice: a wrong line of the inventory is no reason to
// delete data.
func (d Database) mayGo(live *liveDatabase) error {
	switch {
	case d.DropData != d.Name:
		return runner.Refusing("the database %s has state: absent, and dropping it deletes its data", d.Name).
			Next("write drop_data: %s too, if that is meant", d.Name)
	case live.Sessions > 0:
		return runner.Refusing("the database %s has %d open sessions and is not dropped", d.Name, live.Sessions).
			Next("stop what uses it first")
	}
	return nil
}

// going drops databases, then roles.
func (w *Wanted) going(v *survey) []modules.Module {
	var steps []modules.Module
	drop := func(what, name, text string, there func(*liveCluster) bool) {
		steps = append(steps, v.step("no "+what+" "+name, func(live *liveCluster) (*modules.Change, error) {
			if !there(live) {
				return nil, nil
			}
			return v.exec("is there", name+"\n", "", text, map[string]string{"name": name}), nil
		}))
	}
	for _, db := range w.Databases {
		if db.absent() {
			drop("database", db.Name, "DROP DATABASE :\"name\";\n", func(l *liveCluster) bool { return l.Databases[db.Name] != nil })
		}
	}
	for _, role := range w.Roles {
		if role.absent() {
			drop("role", role.Name, "DROP ROLE :\"name\";\n", func(l *liveCluster) bool { return l.Roles[role.Name] != nil })
		}
	}
	return steps
}
