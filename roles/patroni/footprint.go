package patroni

import (
	"context"
	"path"
	"strings"

	"github.com/pgrun/pgrun/roles/internal/endpoints"
	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/roles/internal/logins"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/fence"
	"github.com/pgrun/pgrun/roles/internal/member/memberdata"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/state/rebuildstate"
	"github.com/pgrun/pgrun/roles/patroni/internal/hardening"
	"github.com/pgrun/pgrun/roles/patroni/internal/upkeep"
	"github.com/pgrun/pgrun/roles/patroni/internal/watch"
	"github.com/pgrun/pgrun/runner"
)

// Footprints implements runner.Occupant. It includes the data, which is the cluster's only where Patroni was set up.
func (*Role) Footprints(ctx context.Context, o *runner.Observer, c runner.Claims) ([]runner.Footprint, error) {
	own, _ := member.Configured(ctx, o) // a damaged file must not keep a cluster from being destroyed
	if own.Scope != "" && own.Scope != o.Cluster {
		return nil, footprint.RefuseOtherCluster(o.View, conf.Path, own.Scope)
	}
	data, root := own.PostgreSQL.DataDir, path.Clean(postgresSection(o.View).DataDir)
	if data != "" && path.Dir(path.Dir(data)) != root {
		return nil, runner.Refusing("%s has its data in %s, which is not in postgres.data_dir", o.Host.Name, data).
			Next("set postgres.data_dir back to its previous value")
	}
	f := footprint.Service(runner.StageDatabase, c.Units, conf.Path, logins.ServerCAPath, pgpassPath, disksDropIn,
		conf.StopDropIn, conf.RejoinDropIn, conf.MemoryDropIn, hardening.ProfilePath,
		hardening.ACLPath, rebuildstate.BlockPath)
	if text, _ := o.ReadFile(ctx, conf.Path, 0); strings.HasPrefix(string(text), conf.Written) {
		f.Proof = conf.Path // a broken host may have lost either file
	}
	var err error
	f.Data, err = memberdata.Find(ctx, o)
	return []runner.Footprint{
		f, fence.Footprint(), endpoints.Footprint(), endpoints.ImportFootprint(), upkeep.Footprint(),
		watch.Footprint(),
	}, err
}
