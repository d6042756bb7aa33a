package hardening

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/status/audit"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/publicschema"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const hasPgaudit = `SELECT pg_catalog.to_json(EXISTS (SELECT FROM pg_catalog.pg_extension
  WHERE extname OPERATOR(pg_catalog.=) 'pgaudit'));
`

// RefuseUnloading refuses to take pgaudit's library from a hardened leader while a database has the extension.
func RefuseUnloading(ctx context.Context, t *runner.Target) error {
	if profile, err := modules.Lookup(ctx, t, ProfilePath); profile == nil {
		return err
	}
	set, _ := runner.Section[*postgres.Role](t.View).Settings()
	isKept := slices.Contains(audit.SplitLibraries(set["shared_preload_libraries"]), "pgaudit")
	if isKept || !rest.Of(t.Host).TakesWrites(ctx, t) {
		return nil
	}
	server := member.Server(t.View)
	databases, err := publicschema.ListDatabases(ctx, t, server.Query)
	for _, name := range databases {
		var isCreated bool
		if err := server.Query(ctx, t, name, hasPgaudit, nil, &isCreated); err != nil {
			return err
		}
		if isCreated {
			return runner.Refusing("the database %q has the extension pgaudit, whose library would no longer be loaded", name).
				Because("all DDL would fail there").
				Next("remove pgaudit from the inventory, and in each database that has it, run `DROP EXTENSION pgaudit`").
				Next("or add pgaudit to shared_preload_libraries, and its package to postgres.packages")
		}
	}
	return err
}
