package objects

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/runner"
)

// Grant is postgres.Grant.
type Grant struct {
	To                           string
	Database                     []string
	Schema                       string
	Create                       bool
	Tables, Sequences, Functions []string
	CreatedBy                    *[]string
	State                        string
}

func (g Grant) absent() bool { return g.State == Absent }

func (g Grant) schema() string { return cmp.Or(g.Schema, "public") }

// inSchema reports whether the grant asks for anything in a schema.
func (g Grant) inSchema() bool {
	return g.Create || len(g.Tables)+len(g.Sequences)+len(g.Functions) > 0
}

// creators are the roles whose later objects have the privileges.
func (g Grant) creators(db Database) []string {
	if g.CreatedBy != nil {
		return *g.CreatedBy
	}
	return []string{cmp.Or(db.Owner, Superuser)}
}

// privilege is one privilege on all objects of a kind, in the form of the query.
type privilege struct {
	N       int    `json:"n"`
	Kind    string `json:"kind"`    // database, schema, tables, sequences, functions
	Name    string `json:"name"`    // SELECT
	Schema  string `json:"schema"`  // "" with a creator is all schemas
	Creator string `json:"creator"` // of later objects; "" is all that are there
	To      string `json:"role"`
}

// privileges lists what the grant asks for.
func (g Grant) privileges(db Database) []privilege {
	var list []privilege
	add := func(kind, schema, creator string, names []string) {
		for _, name := range names {
			list = append(list, privilege{len(list), kind, strings.ToUpper(name), schema, creator, g.To})
		}
	}
	add("database", "", "", g.Database)
	if !g.inSchema() {
		return list
	}
	if !g.absent() { // other lines may need it
		add("schema", g.schema(), "", []string{"usage"})
	}
	if g.Create {
		add("schema", g.schema(), "", []string{"create"})
	}
	for _, creator := range append([]string{""}, g.creators(db)...) {
		add("tables", g.schema(), creator, g.Tables)
		add("sequences", g.schema(), creator, g.Sequences)
		if creator != Superuser || g.absent() { // see readGrants
			add("functions", g.schema(), creator, g.Functions)
		}
		if creator != "" && creator != Superuser && g.absent() && g.To == "public" {
			add("functions", "", creator, g.Functions)
		}
	}
	return list
}

func (p privilege) String() string {
	text := strings.ToLower(p.Name) + " on "
	switch {
	case p.Kind == "database":
		return text + "the database"
	case p.Kind == "schema":
		return text + "the schema " + p.Schema
	case p.Creator != "":
		return fmt.Sprintf("%slater %s of %s in %s", text, p.Kind, p.Creator, cmp.Or(p.Schema, "all schemas"))
	}
	return text + "all " + p.Kind + " in " + p.Schema
}

// statement gives the privilege, or takes it back.
func (p privilege) statement(back bool, values map[string]string) string {
	verb, preposition := "GRANT ", " TO "
	if back {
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
	if back && p.Creator == "" {
		others = p.revokeOthers(name)
	}
	switch {
	case p.Kind == "database":
		return text + `DATABASE :"database"` + preposition + to + ";\n" + others
	case p.Kind == "schema":
		return text + "SCHEMA " + name("schema", p.Schema) + preposition + to + ";\n" + others
	case p.Creator != "":
		in := ""
		if p.Schema != "" {
			in = " IN SCHEMA " + name("schema", p.Schema)
		}
		return "ALTER DEFAULT PRIVILEGES FOR ROLE " + name("creator", p.Creator) + in + " " + text + strings.ToUpper(p.Kind) + preposition + to + ";\n"
	case p.Kind == "functions" && !back:
		return p.executes(name)
	case p.Kind == "functions":
		p.Kind = "routines" // procedures too
	}
	return text + "ALL " + strings.ToUpper(p.Kind) + " IN SCHEMA " + name("schema", p.Schema) + preposition + to + ";\n" + others
}

// grantable are the privileges that can be given on each kind of object.
func grantable() map[string][]string {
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
			v.Problem(at+".to", "%q cannot name a role", g.To)
		}
		if !ValidName(g.schema()) || strings.HasPrefix(g.schema(), "pg_") {
			v.Problem(at+".schema", "%q cannot name a schema of yours", g.Schema)
		}
		if !g.inSchema() && len(g.Database) == 0 {
			v.Problem(at, "grants nothing; write database, create, tables, sequences or functions")
		}
		g.validatePrivileges(v, at)
		for _, role := range w.Roles {
			if role.absent() && slices.Contains(g.roles(db), role.Name) {
				v.Problem(at, "%s has state: absent: run first with state: absent for this grant and not for the role, then without the grant and with state: absent for the role", role.Name)
			}
		}
		validateState(v, at, g.State)
	}
}

func (g Grant) validatePrivileges(v *runner.View, at string) {
	for name, list := range map[string][]string{"database": g.Database, "tables": g.Tables, "sequences": g.Sequences, "functions": g.Functions} {
		for _, privilege := range list {
			if !slices.Contains(grantable()[name], strings.ToLower(privilege)) {
				v.Problem(at+"."+name, "%q is not a privilege on %s; there are %s", privilege, name, strings.Join(grantable()[name], ", "))
			}
		}
	}
}

// roles are those that the grants of a database name.
func (d Database) roles() []string {
	var names []string
	for _, g := range d.Grants {
		names = append(names, g.roles(d)...)
	}
	return names
}

func (g Grant) roles(db Database) []string {
	names := append(slices.Clone(g.creators(db)), g.To)
	return slices.DeleteFunc(names, func(name string) bool { return name == Superuser || name == "public" })
}
