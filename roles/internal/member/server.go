package member

import (
	"context"
	"errors"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/postgres"
)

// Answers reports whether a server that speaks PostgreSQL's protocol responds at the address. It does not log in.
func Answers(ctx context.Context, r modules.Reader, with postgres.Server, where ...string) (bool, error) {
	_, err := r.Query(ctx, modules.Command{Argv: append([]string{with.Bin + "/pg_isready", "--timeout=3"}, where...)})
	if exit, ended := errors.AsType[*modules.ExitError](err); ended {
		return exit.Code == 1, nil // a server that is starting
	}
	return err == nil, err
}
