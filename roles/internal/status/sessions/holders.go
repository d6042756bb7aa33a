package sessions

import (
	"context"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/runner"
)

// ShowHolders is the action queries.Holders.
func ShowHolders(ctx context.Context, o *runner.Observer) (answer []queries.Holder, _ error) {
	const read = `SELECT pg_catalog.to_json(ARRAY(SELECT pg_catalog.json_build_object(
    'address', pg_catalog.host(client_addr), 'role', usename, 'application', application_name,
    'count', pg_catalog.count(*), 'idle', pg_catalog.count(*) FILTER (WHERE pg_catalog.starts_with(state, 'idle')))
  FROM pg_catalog.pg_stat_activity
  WHERE backend_type OPERATOR(pg_catalog.=) 'client backend' AND client_addr IS NOT NULL
  GROUP BY client_addr, usename, application_name ORDER BY pg_catalog.count(*) DESC LIMIT 100));
`
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var holders []queries.Holder
	if err := member.Server(o.View).Query(ctx, NewServer(o), "postgres", read, nil, &holders); err != nil {
		return answer, err
	}
	return queries.KeepLargest(holders), nil
}
