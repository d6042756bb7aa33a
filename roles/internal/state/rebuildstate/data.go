package rebuildstate

import (
	"context"
	"errors"
	"io/fs"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/runner"
)

// IsMemberWithData reports whether this host has a Patroni of the cluster, and data with which that Patroni would race
// for the leader key of an empty etcd.
func IsMemberWithData(ctx context.Context, r modules.Reader, cluster string) (bool, error) {
	own, err := conf.Read(ctx, r)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, conf.ErrMalformed): // Patroni cannot start
		return false, nil
	case err != nil:
		return false, err
	case own.Scope != cluster || own.PostgreSQL.DataDir == "":
		return false, nil
	}
	return storage.HoldsData(ctx, r, own.PostgreSQL.DataDir)
}

// MemberDataAction returns the action with which a database host reports IsMemberWithData to the hosts of etcd.
func MemberDataAction() runner.Action {
	return runner.Answering(queries.MemberData, func(ctx context.Context, o *runner.Observer) (bool, error) {
		return IsMemberWithData(ctx, o, o.Cluster)
	})
}
