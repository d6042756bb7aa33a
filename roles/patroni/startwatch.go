package patroni

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/memberwatch"
	"github.com/pgrun/pgrun/runner"
)

// startWatch ends a wait for this host's member when that has failed.
type startWatch struct{ memberwatch.Watch }

func (r *Role) watchStart(v *runner.View) *startWatch {
	return &startWatch{memberwatch.Watch{Member: ownMember(v), Loop: time.Duration(r.timing().LoopWait) * time.Second}}
}

func (s *startWatch) hopeless(ctx context.Context, r modules.Reader) error { return s.Hopeless(ctx, r) }

func ownMember(v *runner.View) memberwatch.Member {
	return memberwatch.Member{View: v, Data: postgresSection(v).Paths(clusterSection(v).PostgresVersion, v.Cluster).Data}
}

// withServerLog adds to an error what has ended this host's server during the run.
func withServerLog(ctx context.Context, r modules.Reader, v *runner.View, err error) error {
	return ownMember(v).WithLog(ctx, r, runner.Began(ctx), err)
}
