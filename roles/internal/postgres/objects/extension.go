package objects

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/postgres/tuning"
	"github.com/pgrun/pgrun/runner"
)

// Extension mirrors postgres.Extension.
type Extension struct{ Name, Schema, State string }

// liveExtension is the state of an extension in a database.
type liveExtension struct {
	There       bool   `json:"there"`    // it is installed in the database
	Lies        string `json:"lies"`     // the schema that it is installed in
	LiesOpen    bool   `json:"liesopen"` // non-superusers can create objects in that schema
	Elevated    bool   `json:"elevated"` // its script always runs as a superuser, who then owns its objects
	Known       bool   `json:"known"`    // the server has its files
	Trusted     bool   `json:"trusted"`  // a database owner may create it
	Relocatable bool   `json:"relocatable"`
	Fixed       string `json:"fixed"`    // the schema that its control file requires
	Requires    bool   `json:"requires"` // it requires other extensions
	// Beside is an open schema that holds a required extension, and is therefore on the script's search path.
	Beside     string `json:"beside"`
	Owner      string `json:"owner"`      // the database's owner
	Super      bool   `json:"super"`      // the owner is a superuser
	Schema     bool   `json:"schema"`     // the inventory's schema exists
	Open       bool   `json:"open"`       // non-superusers can create objects in the inventory's schema
	FixedThere bool   `json:"fixedthere"` // the required schema exists
	FixedOpen  bool   `json:"fixedopen"`  // non-superusers can create objects in the required schema
}

// readExtension reads a liveExtension. A schema is "open" if non-superusers can create objects in it.
const readExtension = `WITH RECURSIVE
version AS (
  SELECT v.* FROM pg_catalog.pg_available_extensions() a
  JOIN pg_catalog.pg_available_extension_versions() v ON v.name OPERATOR(pg_catalog.=) a.name
    AND v.version OPERATOR(pg_catalog.=) a.default_version),
need AS (
  SELECT pg_catalog.unnest(requires) AS name FROM version WHERE name OPERATOR(pg_catalog.=) :'name'
  UNION SELECT pg_catalog.unnest(v.requires) FROM need n JOIN version v ON v.name OPERATOR(pg_catalog.=) n.name),
owner AS (
  SELECT rolname, rolsuper FROM pg_catalog.pg_database d
  JOIN pg_catalog.pg_roles r ON r.oid OPERATOR(pg_catalog.=) d.datdba
  WHERE d.datname OPERATOR(pg_catalog.=) pg_catalog.current_database()),
schema AS (
  SELECT s.oid, s.nspname,
    NOT (r.rolsuper OR r.rolname OPERATOR(pg_catalog.=) 'pg_database_owner' AND (SELECT rolsuper FROM owner))
    OR EXISTS (SELECT FROM pg_catalog.aclexplode(s.nspacl) a
      LEFT JOIN pg_catalog.pg_roles g ON g.oid OPERATOR(pg_catalog.=) a.grantee
      WHERE a.privilege_type OPERATOR(pg_catalog.=) 'CREATE' AND a.grantee OPERATOR(pg_catalog.<>) s.nspowner
        AND g.rolsuper IS NOT TRUE) AS open
  FROM pg_catalog.pg_namespace s JOIN pg_catalog.pg_roles r ON r.oid OPERATOR(pg_catalog.=) s.nspowner),
there AS (
  SELECT e.extname, s.nspname, s.open
  FROM pg_catalog.pg_extension e JOIN schema s ON s.oid OPERATOR(pg_catalog.=) e.extnamespace)
SELECT pg_catalog.json_build_object(
  'there', t.extname IS NOT NULL, 'lies', t.nspname, 'known', v.name IS NOT NULL,
  'trusted', v.trusted, 'relocatable', v.relocatable, 'fixed', v.schema,
  'liesopen', t.open, 'elevated', v.superuser,
  'requires', EXISTS (SELECT FROM need),
  'beside', (SELECT pg_catalog.min(o.nspname::pg_catalog.text)
    FROM there o JOIN need n ON n.name OPERATOR(pg_catalog.=) o.extname WHERE o.open),
  'owner', (SELECT rolname FROM owner), 'super', (SELECT rolsuper FROM owner),
  'schema', w.oid IS NOT NULL, 'open', w.open,
  'fixedthere', f.oid IS NOT NULL, 'fixedopen', f.open)
FROM (SELECT) one
LEFT JOIN version v ON v.name OPERATOR(pg_catalog.=) :'name'
LEFT JOIN there t ON t.extname OPERATOR(pg_catalog.=) :'name'
LEFT JOIN schema w ON w.nspname OPERATOR(pg_catalog.=) :'schema'
LEFT JOIN schema f ON f.nspname OPERATOR(pg_catalog.=) v.schema;
`

func (w *Wanted) extensionStep(t notifier, v *catalogCache, e Extension, database string) modules.Module {
	s := v.Server
	values := map[string]string{"name": e.Name, "schema": e.targetSchema()}
	find := func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
		cluster, err := v.readCluster(ctx, reader)
		if err != nil {
			return nil, err
		}
		there := cluster.Databases[database] != nil // in check mode it may not have been created yet
		var live liveExtension
		if there {
			if err := s.Query(ctx, reader, database, readExtension, values, &live); err != nil {
				return nil, err
			}
			if e.State == Absent {
				return e.dropChange(s, database, live, values), nil
			}
			if live.There {
				return nil, e.refuseWrongSchema(database, live)
			}
			if _, err := e.createSQL(database, live); err != nil {
				return nil, err
			}
		}
		if e.State == Absent {
			return nil, nil
		}
		if waits, err := w.needsRestartFirst(ctx, reader, s, e); err != nil || waits {
			if waits {
				t.AfterRestart(ctx, "extension "+e.Name+" in "+database, "the extension "+e.Name+
					" is created in the database "+database+" only after PostgreSQL has restarted with its library")
			}
			return nil, err
		}
		apply := func(ctx context.Context, h modules.Host) error {
			if err := e.createExtension(ctx, h, s, database, values); err != nil {
				return err
			}
			return w.restoreSettings(ctx, h, v, database)
		}
		return &modules.Change{
			Label:   modules.VerbCreate.Of("extension " + e.Name + " in " + database),
			Summary: "does not exist", After: []byte(e.Name + "\n"), Apply: apply,
		}, nil
	}
	return modules.Func{Name: "extension " + e.Name + " in " + database, Find: find}
}

func (e Extension) dropChange(s Server, database string, live liveExtension, values map[string]string) *modules.Change {
	if !live.There {
		return nil
	}
	shown := description{
		label: modules.VerbDrop.Of("extension " + e.Name + " in " + database), summary: "exists", before: e.Name + "\n",
	}
	return sqlChange(s, shown, database, "DROP EXTENSION :\"name\";\n", values)
}

// createExtension creates the extension. It first queries the database again, since the database may have just been
// created.
func (e Extension) createExtension(ctx context.Context, h modules.Host, s Server, database string,
	values map[string]string,
) error {
	var live liveExtension
	if err := s.Query(ctx, h, database, readExtension, values, &live); err != nil {
		return err
	}
	if !live.Known { // the checks could not tell before the packages were installed
		var available availableExtensions
		if err := s.Query(ctx, h, "postgres", readAvailable, nil, &available); err != nil {
			return err
		}
		return available.refuse(e.Name, database)
	}
	text, err := e.createSQL(database, live)
	if err != nil {
		return err
	}
	if e.isPostGIS() {
		text += "RESET ROLE;\n" + grantPostGISTables
	}
	all := map[string]string{"owner": live.Owner, "clean": "pgrun makes " + e.Name, "fixed": live.Fixed}
	maps.Copy(all, values)
	_, err = h.Exec(ctx, s.Script(ctx, h, database, text, all).Command())
	return err
}

func (e Extension) targetSchema() string { return cmp.Or(e.Schema, "public") }

// refuseWrongSchema refuses an extension that is installed in a different schema than the inventory's.
func (e Extension) refuseWrongSchema(database string, live liveExtension) error {
	if e.Schema == "" || e.Schema == live.Lies {
		return nil
	}
	return runner.Refusing("the extension %s of the database %s is in the schema %s, but the inventory says %s",
		e.Name, database, live.Lies, e.Schema).
		Next("change the inventory to match the extension's current schema").Next(
		"or move it with ALTER EXTENSION ... SET SCHEMA, if nothing relies on its schema")
}

const (
	createInSchema = "CREATE EXTENSION IF NOT EXISTS :\"name\" SCHEMA :\"schema\" CASCADE;\n"
	// newSchema creates a schema for extensions, which all roles can use.
	newSchema = "CREATE SCHEMA :\"schema\";\nGRANT USAGE ON SCHEMA :\"schema\" TO PUBLIC;\n"
)

// createSQL returns SQL that creates an extension without letting other database roles gain superuser privileges.
func (e Extension) createSQL(database string, live liveExtension) (string, error) {
	// The extension's script runs as a superuser. Its search path has the target schema and the schemas of required
	// extensions. Anyone who can create objects there could plant a function that the script calls.
	//
	// Trusted extensions are safe from this attack. They are created as the database owner, who thus gains no privileges
	// through pgrun. An untrusted extension needs a schema that only superusers can write to. If others can write to the
	// target schema, the extension is created in a temporary schema and moved in the same transaction.
	const moved = "BEGIN;\nCREATE SCHEMA :\"clean\";\nCREATE EXTENSION :\"name\" SCHEMA :\"clean\";\n" +
		"ALTER EXTENSION :\"name\" SET SCHEMA :\"schema\";\nDROP SCHEMA :\"clean\";\nCOMMIT;\n"
	switch {
	case !live.Known:
		return e.createInPlaceSQL(live), nil // its package may be yet to come
	case live.Trusted && !live.Super:
		return e.createAsOwnerSQL(live), nil
	case e.needsStandIn(live):
		return createInStandInSQL(live), nil
	case live.Beside != "":
		return "", e.refuseOpenDependency(database, live).
			Next("first move the required extension to a schema owned by postgres, such as extensions").
			Next("%s", e.adviseByHand(database))
	case live.Fixed != "" && live.FixedOpen:
		return "", e.refuseOpenSchema(database, live.Fixed, "which the extension requires").
			Next("if that schema is empty, drop it, and do not list it in `schemas`").Next("%s", e.adviseByHand(database))
	case live.Fixed != "" || !live.Open:
		return e.createInPlaceSQL(live), nil
	case live.Relocatable && !live.Requires:
		return moved, nil
	}
	return "", e.refuseCreation(database)
}

// createAsOwnerSQL creates the extension as the database owner. If the schema must be created, postgres becomes its
// owner, because untrusted extensions that are added later need a schema that only superusers can write to.
func (e Extension) createAsOwnerSQL(live liveExtension) string {
	if live.Fixed == "" && e.Schema != "" && !live.Schema {
		return "BEGIN;\n" + newSchema + "SET LOCAL ROLE :\"owner\";\n" + createInSchema + "COMMIT;\n"
	}
	return "SET ROLE :\"owner\";\n" + e.createInPlaceSQL(live)
}

// createInPlaceSQL creates the extension directly in its schema.
func (e Extension) createInPlaceSQL(live liveExtension) string {
	const fixed = "CREATE EXTENSION IF NOT EXISTS :\"name\" CASCADE;\n"
	// If someone has created the schema since pgrun checked, CREATE SCHEMA fails here. CREATE EXTENSION alone would use
	// that user's schema.
	switch {
	case live.Fixed != "" && !live.FixedThere:
		return "BEGIN;\nCREATE SCHEMA :\"fixed\";\n" + fixed + "COMMIT;\n"
	case live.Fixed != "":
		return fixed
	case e.Schema != "" && !live.Schema:
		return "BEGIN;\n" + newSchema + createInSchema + "COMMIT;\n"
	}
	return createInSchema
}

// refuseOpenSchema returns the refusal for a schema in which non-superusers can create functions. The extension's
// script could call those functions as a superuser.
func (e Extension) refuseOpenSchema(database, schema, which string) *advice.Problem {
	return runner.Refusing("the script of extension %q cannot run safely", e.Name).
		Because("it runs as a superuser, but in the database %s other roles may create functions in the schema %s, %s",
			database, schema, which)
}

// refuseOpenDependency is like refuseOpenSchema, for the schema of a required extension.
func (e Extension) refuseOpenDependency(database string, live liveExtension) *advice.Problem {
	return runner.Refusing("the script of extension %q cannot run safely", e.Name).
		Because("it runs as a superuser, and in the database %s it would look for functions in the schema %s. "+
			"That schema holds a required extension, and other roles may create functions in it", database, live.Beside)
}

func (e Extension) refuseCreation(database string) error {
	return e.refuseOpenSchema(database, e.targetSchema(), "where the extension would be created").
		Next("give the database `extensions: [{name: %s, schema: extensions}]`, a schema that pgrun creates for postgres, "+
			"and `settings: {search_path: [$user, public, extensions]}`, so that queries find the extension", e.Name).
		Next("%s", e.adviseByHand(database))
}

func (e Extension) adviseByHand(database string) advice.Text {
	in := ""
	if e.Schema != "" {
		in = " SCHEMA " + quote.ShownIdentifier(e.Schema)
	}
	return advice.Format("or, if you trust those roles, connect as postgres to the database %s and run `CREATE "+
		"EXTENSION %s%s CASCADE`", database, quote.ShownIdentifier(e.Name), in)
}

// needsRestartFirst reports whether an extension is configured for preloading but the server has not restarted since.
// Many extensions can be created only after that restart.
func (w *Wanted) needsRestartFirst(ctx context.Context, reader modules.Reader, s Server, e Extension) (bool, error) {
	const name = "shared_preload_libraries"
	if set, _ := w.Parameters.Settings(); !slices.Contains(tuning.Elements(name, set[name]), e.Name) {
		return false, nil
	}
	var now string
	const read = "SELECT pg_catalog.to_json(pg_catalog.current_setting('" + name + "'));\n"
	err := s.Query(ctx, reader, "postgres", read, nil, &now)
	return err == nil && !slices.Contains(tuning.Elements(name, now), e.Name), err
}
