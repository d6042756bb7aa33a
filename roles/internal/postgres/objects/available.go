package objects

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/pg/pgextension"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// availableExtensions are those whose files a server has.
type availableExtensions struct {
	Names   []string `json:"names"`
	Version int      `json:"version"` // server_version_num
}

const readAvailable = `SELECT pg_catalog.json_build_object('names', pg_catalog.json_agg(name),
  'version', pg_catalog.current_setting('server_version_num')::pg_catalog.int4)
FROM pg_catalog.pg_available_extensions();
`

// RefuseUnavailable refuses extensions that are to be created, but whose files the leader does not have.
func (w *Wanted) RefuseUnavailable(ctx context.Context, r modules.Reader, leader Server) error {
	if !slices.ContainsFunc(w.Databases, func(d Database) bool { return len(w.extensionsOf(d)) > 0 }) {
		return nil
	}
	var available availableExtensions
	if err := leader.Query(ctx, r, "postgres", readAvailable, nil, &available); err != nil {
		return err
	}
	for _, db := range w.Databases {
		for _, e := range w.extensionsOf(db) {
			if e.State == Absent || slices.Contains(available.Names, e.Name) {
				continue
			}
			// An extension that is only SQL keeps working without its files.
			var live liveExtension
			values := map[string]string{"name": e.Name, "schema": e.targetSchema()}
			_ = leader.Query(ctx, r, db.Name, readExtension, values, &live) // the database may not exist yet
			if !live.There {
				return available.refuse(e.Name, db.Name)
			}
		}
	}
	return nil
}

func (a availableExtensions) refuse(name, database string) error {
	const what = "the database %q needs the extension %q, which the server does not have%s"
	if pack := pgextension.PackageOf(name); pack != "" {
		return runner.Refusing(what, database, name, "").
			Next("add %s to postgres.packages", fmt.Sprintf(pack, a.Version/10000))
	}
	return runner.Refusing(what, database, name, spelling.Suggest(name, a.Names)).
		Next("correct the name to the one that CREATE EXTENSION takes").
		Next("or add the extension's package to postgres.packages")
}

// correctExtensionName returns the SQL name of an extension that is better known by another one.
func correctExtensionName(name string) string {
	switch strings.ToLower(name) {
	case "pgvector", "pg_vector":
		return "vector"
	case "postgis":
		return "postgis"
	case "uuid_ossp":
		return "uuid-ossp"
	}
	return name
}
