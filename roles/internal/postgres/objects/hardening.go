package objects

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/publicschema"
	"github.com/pgrun/pgrun/runner"
)

// spareConnections is how many connections one role must leave to the others. The poolers leave more.
const spareConnections = 10

// defaultConnectionLimit returns the limit of a role that has none in the inventory, or 0.
func defaultConnectionLimit(v *runner.View) int {
	if !cluster.IsHardened(v.Host) {
		return 0
	}
	server, _ := runner.Published[struct {
		MaxConnections int `json:"max_connections"`
	}](v.Host, "postgres")
	return max(0, server.MaxConnections-spareConnections)
}

// hardeningSteps take the schema public from PUBLIC, except where somebody has granted its tables to PUBLIC.
func (w *Wanted) hardeningSteps(t *runner.Target, s Server, barred []string) []modules.Module {
	if !cluster.IsHardened(t.Host) {
		return nil
	}
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		open, err := publicschema.ListOpen(ctx, r, s.Query)
		if err != nil {
			return nil, err
		}
		var names []string
		for _, schema := range open {
			if !schema.IsShared && !w.grantsToPublic(schema.Database) && !slices.Contains(barred, schema.Database) {
				names = append(names, schema.Database)
			}
		}
		if len(names) == 0 {
			return nil, nil
		}
		if err := warnOfExcluded(ctx, t, s, names); err != nil {
			return nil, err
		}
		return &modules.Change{
			Label:   modules.Verb("revoke").Of("PUBLIC's use of schema public in " + strings.Join(names, ", ")),
			Summary: "PUBLIC may use it in " + strings.Join(names, ", "),
			Apply:   func(ctx context.Context, h modules.Host) error { return closeSchemas(ctx, h, s, names) },
		}, nil
	}
	return []modules.Module{skipIfLocked(t, modules.Func{Name: "the schema public needs a grant", Find: find})}
}

func warnOfExcluded(ctx context.Context, t *runner.Target, s Server, databases []string) error {
	for _, name := range databases {
		var roles []string
		if err := s.Query(ctx, t, name, publicschema.ReadExcluded, nil, &roles); err != nil {
			return fmt.Errorf("database %s: %w", name, err)
		}
		if len(roles) > 0 {
			t.Warn("cluster.hardening takes the schema public in the database %s from %s. For a role that calls its "+
				"functions, use `GRANT USAGE ON SCHEMA public TO NAME` in that database", name, strings.Join(roles, ", "))
		}
	}
	return nil
}

func closeSchemas(ctx context.Context, h modules.Host, s Server, databases []string) error {
	for _, name := range databases {
		script := s.Script(ctx, h, name, withoutEventTriggers+publicschema.Revoke, nil)
		if _, err := h.Exec(ctx, script.Command()); err != nil {
			return fmt.Errorf("database %s: %w", name, err)
		}
	}
	return nil
}

func (w *Wanted) grantsToPublic(database string) bool {
	return slices.ContainsFunc(w.Databases, func(d Database) bool {
		return d.Name == database && slices.ContainsFunc(d.Grants, func(g Grant) bool {
			return g.To == "public" && !g.isAbsent() && g.coversSchema("public") && g.hasSchemaPrivileges()
		})
	})
}
