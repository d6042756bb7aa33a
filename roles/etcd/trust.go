package etcd

import (
	"context"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

func (r *Role) trustAction() runner.Action {
	return runner.Answering(queries.TrustsCA, func(ctx context.Context, o *runner.Observer) (*bool, error) {
		if hasData, err := newMember(r, o.View).hasData(ctx, o); err != nil || !hasData {
			return nil, err
		}
		_, isTrusted, err := runner.Section[*pki.Role](o.View).Replaced(ctx, o.View, o)
		if err != nil {
			return nil, err
		}
		return &isTrusted, nil
	})
}
