// Package perdatabase does the same work in many databases of a server, in several at once. Each database needs a
// session of its own, whose start costs more than most queries of the catalogs.
package perdatabase

import (
	"context"
	"errors"

	"golang.org/x/sync/errgroup"

	"github.com/pgrun/pgrun/internal/base/rounds"
	"github.com/pgrun/pgrun/internal/pg/pgclient"
	"github.com/pgrun/pgrun/modules"
)

// Sessions is how many databases are visited at once.
const Sessions = 4

// Map returns what visit returns for each database, in their order. The first error ends all visits.
//
// A visit that cannot connect is repeated alone: a server at max_connections may have only one slot left.
func Map[Database, Result any](ctx context.Context, databases []Database,
	visit func(context.Context, Database) (Result, error),
) ([]Result, error) {
	results, isDone := make([]Result, len(databases)), make([]bool, len(databases))
	group, together := errgroup.WithContext(ctx)
	group.SetLimit(Sessions)
	for i, database := range databases {
		group.Go(func() (err error) {
			if together.Err() != nil {
				return context.Cause(together)
			}
			own := rounds.Start(together) // so that its queries share a session, which ends with the visit
			defer rounds.End(own)
			if results[i], err = visit(own, database); isConnectionFailure(err) {
				return nil
			}
			isDone[i] = true
			return err
		})
	}
	err := group.Wait()
	for i := 0; err == nil && i < len(databases); i++ {
		if !isDone[i] {
			results[i], err = visit(ctx, databases[i])
		}
	}
	if err != nil {
		return nil, err
	}
	return results, nil
}

// Outcome is what a visit has returned.
type Outcome[Result any] struct {
	Result Result
	Err    error
}

// Try is like Map, but goes on after an error. It fails only if ctx ends.
func Try[Database, Result any](ctx context.Context, databases []Database,
	visit func(context.Context, Database) (Result, error),
) ([]Outcome[Result], error) {
	try := func(ctx context.Context, database Database) (o Outcome[Result], _ error) {
		o.Result, o.Err = visit(ctx, database)
		return o, nil
	}
	outcomes, err := Map(ctx, databases, try)
	for i, o := range outcomes {
		if isConnectionFailure(o.Err) {
			outcomes[i], _ = try(ctx, databases[i])
		}
	}
	return outcomes, err
}

func isConnectionFailure(err error) bool {
	const tooManyConnections, badConnection = "53300", 2 // a SQLSTATE, and psql's exit code
	if refusal, isRefused := errors.AsType[*pgclient.ServerError](err); isRefused {
		return refusal.Code == tooManyConnections
	}
	exit, hasExited := errors.AsType[*modules.ExitError](err)
	return hasExited && exit.Code == badConnection
}
