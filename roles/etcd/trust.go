package etcd

import (
	"context"
	"strconv"

	"github.com/pgrun/pgrun/internal/consult"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

func (r *Role) trustAction() runner.Action {
	show := func(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
		hasData, err := newMember(r, o.View).hasData(ctx, o)
		if err != nil {
			return status, err
		}
		if !hasData {
			return status, nil
		}
		_, isTrusted, err := runner.Section[*pki.Role](o.View).Replaced(ctx, o.View, o)
		if err != nil {
			return status, err
		}
		status.Add(consult.TrustsCA, strconv.FormatBool(isTrusted))
		return status, nil
	}
	return runner.Action{Name: consult.TrustsCA, Show: show}
}
