package objects

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/postgres/internal/tuning"
	"github.com/pgrun/pgrun/runner"
)

// Extension is postgres.Extension.
type Extension struct{ Name, Schema, State string }

// liveExtension is what a database knows about an extension.
type liveExtension struct {
	There       bool   `json:"there"`    // it is in the database
	Lies        string `json:"lies"`     // in this schema
	LiesOpen    bool   `json:"liesopen"` // in which others than superusers may create
	Elevated    bool   `json:"elevated"` // its script always runs as a superuser, who so owns its objects
	Known       bool   `json:"known"`    // the server has its files
	Trusted     bool   `json:"trusted"`  // an owner of a database may make it
	Relocatable bool   `json:"relocatable"`
	Fixed       string `json:"fixed"`      // the schema that it demands
	Requires    bool   `json:"requires"`   // other extensions
	Beside      string `json:"beside"`     // an open schema with one that it requires: its script looks there too
	Owner       string `json:"owner"`      // of the database
	Super       bool   `json:"super"`      // is the owner
	Schema      bool   `json:"schema"`     // the wanted one exists
	Open        bool   `json:"open"`       // others than superusers may create in it
	FixedThere  bool   `json:"fixedthere"` // the schema that it demands exists
	FixedOpen   bool   `json:"fixedopen"`  // and others may create in it
}

// readExtension calls a schema open in which others than superusers can create.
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

func (w *Wanted) extension(t *runner.Target, v *survey, e Extension, database string) modules.Module {
	s := v.Server
	values := map[string]string{"name": e.Name, "schema": e.schema()}
	find := func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
		cluster, err := v.read(ctx, reader)
		if err != nil {
			return nil, err
		}
		there := cluster.Databases[database] != nil // in check mode it may only be about to be made
		var live liveExtension
		if there {
			if err := s.Query(ctx, reader, database, readExtension, values, &live); err != nil {
				return nil, err
			}
			if e.State == Absent {
				return e.drop(s, database, live, values), nil
			}
			if live.There {
				return nil, e.elsewhere(database, live)
			}
			if _, err := e.create(database, live); err != nil {
				return nil, err
			}
		}
		if e.State == Absent {
			return nil, nil
		}
		if waits, err := w.waits(ctx, reader, s, e); err != nil || waits {
			if waits {
				t.AfterRestart(ctx, "extension "+e.Name+" in "+database, "the extension "+e.Name+
					" comes into the database "+database+" only when PostgreSQL has restarted with its library")
			}
			return nil, err
		}
		apply := func(ctx context.Context, h modules.Host) error { return e.make(ctx, h, s, database, values) }
		return &modules.Change{Summary: "is not there", After: []byte(e.Name + "\n"), Apply: apply}, nil
	}
	return modules.Func{Name: "extension " + e.Name + " in " + database, Find: find}
}

func (e Extension) drop(s Server, database string, live liveExtension, values map[string]string) *modules.Change {
	if !live.There {
		return nil
	}
	return change(s, "is there", e.Name+"\n", "", database, "DROP EXTENSION :\"name\";\n", values)
}

// make looks once more, since the database may have been made just now.
func (e Extension) make(ctx context.Context, h modules.Host, s Server, database string, values map[string]string,
) error {
	var live liveExtension
	if err := s.Query(ctx, h, database, readExtension, values, &live); err != nil {
		return err
	}
	text, err := e.create(database, live)
	if err != nil {
		return err
	}
	all := map[string]string{"owner": live.Owner, "clean": "pgrun makes " + e.Name, "fixed": live.Fixed}
	maps.Copy(all, values)
	_, err = h.Exec(ctx, s.Script(ctx, h, database, text, all).Command())
	return e.explain(err)
}

func (e Extension) schema() string { return cmp.Or(e.Schema, "public") }

// elsewhere says that an extension lies in another schema than it should.
func (e Extension) elsewhere(database string, live liveExtension) error {
	if e.Schema == "" || e.Schema == live.Lies {
		return nil
	}
	return runner.Refusing("the extension %s of the database %s lies in the schema %s, and the inventory says %s",
		e.Name, database, live.Lies, e.Schema).
		Next("write that").Next("or move it by ALTER EXTENSION ... SET SCHEMA where what uses it allows that")
}

const (
	placed = "CREATE EXTENSION IF NOT EXISTS :\"name\" SCHEMA :\"schema\" CASCADE;\n"
	// newSchema makes a schema for extensions, which everybody can use.
	newSchema = "CREATE SCHEMA :\"schema\";\nGRANT USAGE ON SCHEMA :\"schema\" TO PUBLIC;\n"
)

// create is the SQL that makes an extension. Its script runs as a superuser,
// with the schema that it is made in first in its search path, and those of the
// extensions that it requires. Who can create there can put a function in the
// way that the script then calls. PostgreSQL vouches for the scripts of trusted
// extensions: the owner makes these himself, and so gains nothing by pgrun.
// The others are made where only superusers create: in the schema itself, or in
// one of the transaction's own from which they move.
func (e Extension) create(database string, live liveExtension) (string, error) {
	const moved = "BEGIN;\nCREATE SCHEMA :\"clean\";\nCREATE EXTENSION :\"name\" SCHEMA :\"clean\";\n" +
		"ALTER EXTENSION :\"name\" SET SCHEMA :\"schema\";\nDROP SCHEMA :\"clean\";\nCOMMIT;\n"
	switch {
	case !live.Known:
		return e.inPlace(live), nil // the server says so
	case live.Trusted && !live.Super:
		return e.byOwner(live), nil
	case live.Beside != "":
		return "", e.beside(database, live).
			Next("give that one a schema of postgres first, such as extensions").Next("or make %s by hand", e.Name)
	case live.Fixed != "" && live.FixedOpen:
		return "", e.uncreatable(database, live.Fixed, "which it demands")
	case live.Fixed != "" || !live.Open:
		return e.inPlace(live), nil
	case live.Relocatable && !live.Requires:
		return moved, nil
	}
	return "", e.uncreatable(database, e.schema(), "which it would lie in")
}

// byOwner has the owner make the extension. A new schema belongs to postgres: other extensions
// may come into it, and some only into such a one.
func (e Extension) byOwner(live liveExtension) string {
	if live.Fixed == "" && e.Schema != "" && !live.Schema {
		return "BEGIN;\n" + newSchema + "SET LOCAL ROLE :\"owner\";\n" + placed + "COMMIT;\n"
	}
	return "SET ROLE :\"owner\";\n" + e.inPlace(live)
}

// inPlace makes the extension in its schema.
func (e Extension) inPlace(live liveExtension) string {
	const fixed = "CREATE EXTENSION IF NOT EXISTS :\"name\" CASCADE;\n"
	// If somebody created the schema after pgrun looked, CREATE SCHEMA fails here.
	// CREATE EXTENSION alone would use the schema of that somebody.
	switch {
	case live.Fixed != "" && !live.FixedThere:
		return "BEGIN;\nCREATE SCHEMA :\"fixed\";\n" + fixed + "COMMIT;\n"
	case live.Fixed != "":
		return fixed
	case e.Schema != "" && !live.Schema:
		return "BEGIN;\n" + newSchema + placed + "COMMIT;\n"
	}
	return placed
}

// open refuses, since a superuser would run what others wrote.
func (e Extension) open(database, schema, which string) *runner.Refusal {
	return runner.Refusing("the script of the extension %s runs as a superuser, and in the database %s "+
		"others may create functions in the schema %s, %s", e.Name, database, schema, which)
}

// beside is like open, for the schema of an extension that this one requires.
func (e Extension) beside(database string, live liveExtension) *runner.Refusal {
	return runner.Refusing("the script of the extension %s runs as a superuser, and in the database %s "+
		"it would look for functions in the schema %s", e.Name, database, live.Beside).
		Because("an extension that it requires lies there, and others may create functions there")
}

func (e Extension) uncreatable(database, schema, which string) error {
	return e.open(database, schema, which).
		Next("write extensions: [{name: %s, schema: extensions}], which pgrun makes for postgres alone", e.Name).
		Next("or make the extension by hand")
}

func (e Extension) explain(err error) error {
	if err == nil {
		return nil
	}
	return modules.Hint(err,
		"where the server does not have it, name the package that does in postgres.packages, for instance postgresql-17-%s",
		strings.ReplaceAll(e.Name, "_", "-"))
}

// waits reports whether an extension is to be preloaded, and the server has not restarted
// with it: many can be created only after that.
func (w *Wanted) waits(ctx context.Context, reader modules.Reader, s Server, e Extension) (bool, error) {
	const name = "shared_preload_libraries"
	if set, _ := w.Parameters.Settings(); !slices.Contains(tuning.Elements(name, set[name]), e.Name) {
		return false, nil
	}
	var now string
	const read = "SELECT pg_catalog.to_json(pg_catalog.current_setting('" + name + "'));\n"
	err := s.Query(ctx, reader, "postgres", read, nil, &now)
	return err == nil && !slices.Contains(tuning.Elements(name, now), e.Name), err
}
