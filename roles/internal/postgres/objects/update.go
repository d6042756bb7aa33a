package objects

import (
	"context"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/modules"
)

const readOutdated = `SELECT pg_catalog.to_json(ARRAY(SELECT a.name FROM pg_catalog.pg_available_extensions a
  JOIN pg_catalog.pg_extension e ON e.extname OPERATOR(pg_catalog.=) a.name
  WHERE a.installed_version OPERATOR(pg_catalog.<>) a.default_version ORDER BY e.oid));
`

// UpdateExtensions implements postgres.Server.UpdateExtensions.
func UpdateExtensions(ctx context.Context, h modules.Host, s Server, database string) (left []error) {
	var names []string
	if err := s.Query(ctx, h, database, readOutdated, nil, &names); err != nil {
		return []error{fmt.Errorf("run ALTER EXTENSION with UPDATE for the extensions of the database %s: %w", database, err)}
	}
	for _, name := range names {
		if err := (Extension{Name: name}).runUpdate(ctx, h, s, database); err != nil {
			left = append(left, err)
		}
	}
	return left
}

func (e Extension) runUpdate(ctx context.Context, h modules.Host, s Server, database string) error {
	failed := func(err error) error {
		return fmt.Errorf("run ALTER EXTENSION with UPDATE for %s in the database %s: %w", e.Name, database, err)
	}
	values := map[string]string{"name": e.Name, "schema": e.targetSchema(), "clean": "pgrun updates " + e.Name}
	var live liveExtension
	if err := s.Query(ctx, h, database, readExtension, values, &live); err != nil {
		return failed(err)
	}
	text, err := e.updateSQL(database, live)
	if err != nil {
		return err
	}
	values["schema"] = live.Lies
	// There may be no synchronous replica until the upgrade is finished.
	script := s.Script(ctx, h, database, "SET synchronous_commit = local;\n"+text, values).Command()
	script.Deadline = 24 * time.Hour // it may rewrite tables
	if _, err := h.Exec(ctx, script); err != nil {
		return failed(err)
	}
	return nil
}

// updateSQL returns SQL that updates an extension. It refuses if the update script could call a function planted by a
// non-superuser.
func (e Extension) updateSQL(database string, live liveExtension) (string, error) {
	const (
		inPlace = "ALTER EXTENSION :\"name\" UPDATE;\n"
		moved   = "BEGIN;\nCREATE SCHEMA :\"clean\";\nALTER EXTENSION :\"name\" SET SCHEMA :\"clean\";\n" + inPlace +
			"ALTER EXTENSION :\"name\" SET SCHEMA :\"schema\";\nDROP SCHEMA :\"clean\";\nCOMMIT;\n"
		byHand = "make sure that nobody has planted a function or an operator in that schema, " +
			"then run ALTER EXTENSION with UPDATE"
	)
	switch {
	case live.Trusted && live.Elevated:
		// Even a trusted extension is updated as the superuser, who owns all extensions after pg_upgrade.
		return inPlace, nil
	case live.Beside != "":
		return "", e.refuseOpenDependency(database, live).Next(byHand)
	case !live.LiesOpen:
		return inPlace, nil
	case live.Relocatable && !live.Requires && live.Elevated:
		return moved, nil
	}
	return "", e.refuseOpenSchema(database, live.Lies, "where the extension is installed").Next(byHand)
}
