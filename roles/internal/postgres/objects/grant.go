package objects

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/runner"
)

// Grant mirrors postgres.Grant.
type Grant struct {
	To                           string
	Database                     []string
	Schema                       string
	AllSchemas, Create           bool
	Tables, Sequences, Functions []string
	CreatedBy                    *[]string
	State                        string
}

func (g Grant) isAbsent() bool { return g.State == Absent }

// targetSchema returns the grant's schema, or "" for all schemas.
func (g Grant) targetSchema() string {
	if g.AllSchemas {
		return ""
	}
	return cmp.Or(g.Schema, "public")
}

func (g Grant) coversSchema(name string) bool { return g.AllSchemas || g.targetSchema() == name }

// hasSchemaPrivileges reports whether the grant includes any privilege in a schema.
func (g Grant) hasSchemaPrivileges() bool {
	return g.Create || len(g.Tables)+len(g.Sequences)+len(g.Functions) > 0
}

// creatorRoles returns the roles to name in ALTER DEFAULT PRIVILEGES FOR ROLE.
func (g Grant) creatorRoles(db Database) []string {
	if g.CreatedBy != nil {
		return *g.CreatedBy
	}
	names := []string{cmp.Or(db.Owner, pgusers.Superuser)}
	for _, s := range db.Schemas {
		if s.Owner != "" && s.Owner != pgusers.Superuser && g.coversSchema(s.Name) && !slices.Contains(names, s.Owner) {
			names = append(names, s.Owner)
		}
	}
	return names
}

// privilege is one privilege on all objects of a kind, in the format that readGrants expects.
type privilege struct {
	N       int    `json:"n"`
	Kind    string `json:"kind"`    // database, schema, tables, sequences, functions
	Name    string `json:"name"`    // SELECT
	Schema  string `json:"schema"`  // "" means all schemas
	Creator string `json:"creator"` // of future objects; "" means existing objects
	To      string `json:"role"`
}

// listPrivileges expands the grant into single privileges.
func (g Grant) listPrivileges(db Database) []privilege {
	var list []privilege
	add := func(kind, schema, creator string, names []string) {
		for _, name := range names {
			list = append(list, privilege{len(list), kind, strings.ToUpper(name), schema, creator, g.To})
		}
	}
	add("database", "", "", g.Database)
	if !g.hasSchemaPrivileges() {
		return list
	}
	for _, creator := range append([]string{""}, g.creatorRoles(db)...) {
		if creator == "" || g.AllSchemas {
			add("schema", g.targetSchema(), creator, g.privilegesOnSchema())
		}
		add("tables", g.targetSchema(), creator, g.Tables)
		add("sequences", g.targetSchema(), creator, g.Sequences)
		if creator != pgusers.Superuser || g.isAbsent() { // see readGrants
			add("functions", g.targetSchema(), creator, g.Functions)
		}
		if creator != "" && creator != pgusers.Superuser && g.isAbsent() && g.To == "public" {
			add("functions", "", creator, g.Functions)
		}
	}
	return list
}

func (g Grant) privilegesOnSchema() (names []string) {
	if !g.isAbsent() { // usage is never revoked, since other grants may need it
		names = append(names, "usage")
	}
	if g.Create {
		names = append(names, "create")
	}
	return names
}

func (p privilege) String() string {
	text := strings.ToLower(p.Name) + " on "
	switch {
	case p.Kind == "database":
		return text + "the database"
	case p.Kind == "schema" && p.Creator != "":
		return text + "future schemas of " + p.Creator
	case p.Kind == "schema" && p.Schema == "":
		return text + "all schemas"
	case p.Kind == "schema":
		return text + "the schema " + p.Schema
	case p.Creator != "":
		return fmt.Sprintf("%sfuture %s of %s in %s", text, p.Kind, p.Creator, cmp.Or(p.Schema, "all schemas"))
	}
	return text + "all " + p.Kind + " in " + cmp.Or(p.Schema, "all schemas")
}

// toSQL returns the statement that grants or revokes the privilege.
func (p privilege) toSQL(revoke bool, values map[string]string) string {
	verb, preposition := "GRANT ", " TO "
	if revoke {
		verb, preposition = "REVOKE ", " FROM "
	}
	name := func(kind, value string) string {
		key := fmt.Sprintf("%s%d", kind, p.N)
		values[key] = value
		return `:"` + key + `"`
	}
	to := "PUBLIC"
	if p.To != "public" {
		to = name("to", p.To)
	}
	text, others := verb+p.Name+" ON ", ""
	if revoke && p.Creator == "" {
		others = p.revokeOthers(name)
	}
	switch {
	case p.Kind == "database":
		return text + `DATABASE :"database"` + preposition + to + ";\n" + others
	case p.Kind == "schema" && p.Creator != "":
		p.Kind = "schemas"
		return p.toSQL(revoke, values)
	case p.Kind == "schema":
		return text + "SCHEMA " + name("schema", p.Schema) + preposition + to + ";\n" + others
	case p.Creator != "":
		in := ""
		if p.Schema != "" {
			in = " IN SCHEMA " + name("schema", p.Schema)
		}
		return "ALTER DEFAULT PRIVILEGES FOR ROLE " + name("creator", p.Creator) + in + " " + text + strings.ToUpper(p.Kind) +
			preposition + to + ";\n"
	case p.Kind == "functions" && !revoke:
		return p.grantExecuteSQL(name)
	case p.Kind == "functions":
		p.Kind = "routines" // procedures too
	}
	return text + "ALL " + strings.ToUpper(p.Kind) + " IN SCHEMA " + name("schema", p.Schema) + preposition + to + ";\n" +
		others
}

// grantablePrivileges returns the valid privileges for each kind of object.
func grantablePrivileges() map[string][]string {
	return map[string][]string{
		"database":  {"connect", "create", "temporary"},
		"tables":    {"select", "insert", "update", "delete", "truncate", "references", "trigger"},
		"sequences": {"usage", "select", "update"},
		"functions": {"execute"},
	}
}

func (w *Wanted) validateGrants(v *runner.View, key string, db Database) {
	for i, g := range db.Grants {
		at := fmt.Sprintf("%s[%d]", key, i)
		if !ValidName(g.To) {
			v.Problem(at+".to", "%q is not a valid role name", g.To)
		}
		if g.AllSchemas {
			g.validateAllSchemas(v, at+".all_schemas", db)
		} else if !ValidName(g.targetSchema()) || strings.HasPrefix(g.targetSchema(), "pg_") {
			v.Problem(at+".schema", "%q is not a valid name for a user schema", g.Schema)
		}
		if !g.hasSchemaPrivileges() && len(g.Database) == 0 {
			v.Problem(at, `grants nothing; set "database", "create", "tables", "sequences" or "functions"`)
		}
		g.validatePrivileges(v, at)
		for _, name := range slices.Compact(g.referencedRoles(db)) {
			if role := w.indexRoles().byName[name]; role.isAbsent() {
				v.Problem(at, "the role %s has state: absent: first run with `state: absent` on this grant only; "+
					"then remove the grant and set `state: absent` on the role", role.Name)
			}
		}
		validateState(v, at, g.State)
	}
}

func (g Grant) validatePrivileges(v *runner.View, at string) {
	for name, list := range map[string][]string{"database": g.Database, "tables": g.Tables, "sequences": g.Sequences,
		"functions": g.Functions} {
		for _, privilege := range list {
			if !slices.Contains(grantablePrivileges()[name], strings.ToLower(privilege)) {
				v.Problem(at+"."+name, "%q is not a privilege on %s; use one of %s", privilege, name,
					strings.Join(grantablePrivileges()[name], ", "))
			}
		}
	}
}

// referencedRoles returns the roles that the database's grants mention.
func (d Database) referencedRoles() []string {
	return lists.FlatMap(d.Grants, func(g Grant) []string { return g.referencedRoles(d) })
}

func (g Grant) referencedRoles(db Database) []string {
	names := append(slices.Clone(g.creatorRoles(db)), g.To)
	return slices.DeleteFunc(names, func(name string) bool { return name == pgusers.Superuser || name == "public" })
}
