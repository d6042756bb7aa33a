package objects

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/runner"
)

// Schema mirrors postgres.Schema.
type Schema struct{ Name, Owner string }

type liveSchema struct {
	Owner string `json:"owner"` // "" if the schema does not exist
	// IsPromotion is set if the inventory's owner is a superuser, and the current one is not.
	IsPromotion bool `json:"promotion"`
}

const readSchema = `SELECT pg_catalog.json_build_object('owner', o.rolname, 'promotion', w.rolsuper AND NOT o.rolsuper)
FROM (SELECT) one
LEFT JOIN pg_catalog.pg_namespace s ON s.nspname OPERATOR(pg_catalog.=) :'name'
LEFT JOIN pg_catalog.pg_roles o ON o.oid OPERATOR(pg_catalog.=) s.nspowner
LEFT JOIN pg_catalog.pg_roles w ON w.rolname OPERATOR(pg_catalog.=) :'owner';
`

func (s Schema) ensureStep(v *catalogCache, db Database) modules.Module {
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		cluster, err := v.readCluster(ctx, r)
		if err != nil {
			return nil, err
		}
		var live liveSchema
		values := map[string]string{"name": s.Name, "owner": cmp.Or(s.Owner, db.Owner, pgusers.Superuser)}
		if there := cluster.Databases[db.Name]; there != nil { // in check mode it may not have been created yet
			values["owner"] = cmp.Or(s.Owner, db.Owner, there.Owner)
			if err := v.Query(ctx, r, db.Name, readSchema, values, &live); err != nil {
				return nil, err
			}
		}
		object, after := "schema "+s.Name+" in "+db.Name, "owner: "+values["owner"]+"\n"
		switch {
		case live.Owner == "":
			shown := description{label: modules.VerbCreate.Of(object), summary: "does not exist", after: after}
			return sqlChange(v.Server, shown, db.Name,
				"CREATE SCHEMA :\"name\" AUTHORIZATION :\"owner\";\n", values), nil
		case s.Owner == "" || s.Owner == live.Owner:
			return nil, nil
		case live.IsPromotion:
			return nil, runner.Refusing("the schema %s of the database %s belongs to %s, and pgrun does not transfer it to "+
				"a superuser", s.Name, db.Name, live.Owner).
				Because("the scripts of extensions would then trust the functions in it").
				Next("review its objects, and run `ALTER SCHEMA %s OWNER TO %s`",
					quote.ShownIdentifier(s.Name), quote.ShownIdentifier(s.Owner))
		}
		return sqlChange(v.Server, describeNewOwner(object, "has a different owner", live.Owner, s.Owner), db.Name,
			"ALTER SCHEMA :\"name\" OWNER TO :\"owner\";\n", values), nil
	}
	return modules.Func{Name: "schema " + s.Name + " in " + db.Name, Find: find}
}

// schemaOwners returns the roles that the database's schemas name.
func (d Database) schemaOwners() (names []string) {
	for _, s := range d.Schemas {
		if s.Owner != "" {
			names = append(names, s.Owner)
		}
	}
	return names
}

func (w *Wanted) validateSchemas(v *runner.View, key string, db Database) {
	if db.Name == pgusers.Superuser && len(db.Schemas) > 0 {
		v.Problem(key, "the database postgres cannot have schemas here: Patroni and pgrun use it; create another database")
	}
	seen := map[string]bool{}
	for i, s := range db.Schemas {
		at := fmt.Sprintf("%s[%d]", key, i)
		switch {
		case !ValidName(s.Name) || strings.HasPrefix(s.Name, "pg_") || s.Name == "information_schema":
			v.Problem(at, "%q is not a valid name for a user schema", s.Name)
		case seen[s.Name]:
			v.Problem(at, "%q is listed twice", s.Name)
		case s.Owner != "" && !ValidName(s.Owner):
			v.Problem(at+".owner", "%q is not a valid role name", s.Owner)
		case w.indexRoles().byName[s.Owner].isAbsent() && !db.isAbsent():
			v.Problem(at+".owner", "the role %s has state: absent", s.Owner)
		default:
			w.ValidateNamed(v, at+".owner", s.Owner)
		}
		seen[s.Name] = true
	}
}
