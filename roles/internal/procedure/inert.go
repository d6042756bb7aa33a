package procedure

import (
	"context"

	"github.com/pgrun/pgrun/internal/hostcmd/inert"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/runner"
)

// MakeInert returns the step for a stopped data directory that leaves service. After it, a server that somebody starts
// there does not act as production. A failure is only a warning, since the cluster does not depend on that data.
func MakeInert(t *runner.Target, data string) modules.Module {
	apply := func(ctx context.Context, h modules.Host) error {
		argv := program.ArgvNow(ctx, h, inert.Make(), data)
		if _, err := h.Exec(ctx, modules.Command{Argv: argv, User: pgusers.Superuser}); err != nil {
			t.Warn("a server on the former data would run production's subscriptions and jobs: before you start one, "+
				"run `%s` as postgres: %v", program.Line(inert.Make(), "DIRECTORY"), err)
		}
		return ctx.Err()
	}
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		if version, err := modules.Lookup(ctx, r, data+"/PG_VERSION"); version == nil {
			return nil, err // no server starts there
		}
		return &modules.Change{Summary: "a server on it runs no subscription and no job", Apply: apply,
			Label: modules.Verb("disable").Of("jobs and subscriptions in the old data")}, nil
	}
	return modules.Func{Name: "the former data is inert", Find: find}
}
