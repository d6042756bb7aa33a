// Package founding guards the bootstrap. It decides whether Patroni may start on a host, based on which hosts hold
// data. If Patroni has no data and finds no cluster in etcd, it bootstraps an empty cluster. An empty cluster with the
// name of an existing one would cut clients off from their data.
package founding

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/state/rebuildstate"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Guard refuses to start Patroni where that could harm the cluster.
type Guard struct {
	Namespace string   // of Patroni's keys in etcd
	Without   []string // hosts that a new cluster does not wait for
}

// RefuseForeignData refuses if the system identifier of the data directory differs from the one in etcd. Patroni would
// not start in that case, and pgrun deletes neither the data nor the key.
func (g Guard) RefuseForeignData(ctx context.Context, t *runner.Target, paths postgres.Paths) error {
	if err := g.refuseRebuild(ctx, t); err != nil {
		return err
	}
	var here, there string
	var made bool
	known, err := t.Known(ctx, "the data's system identifier", func(ctx context.Context) (err error) {
		here, err = dataID(ctx, t, paths)
		return err
	})
	if err != nil || !known {
		return err
	}
	switch here {
	case "":
		return g.guardBootstrap(ctx, t, paths)
	case damagedID:
		return g.refuseDamagedData(ctx, t.Observer, paths)
	}
	known, err = t.Known(ctx, "the cluster's system identifier in etcd", func(ctx context.Context) (err error) {
		there, made, err = g.clusterID(ctx, t.Get, t.View)
		return err
	})
	if err != nil || !known {
		return err
	}
	if there == "" {
		return g.refuseUnknownData(ctx, t, here, made, paths)
	}
	if here != there {
		return RefuseOtherCluster(t.View, paths, here, there)
	}
	return nil
}

// refuseRebuild refuses while rebuild-etcd.yml keeps Patroni stopped. It unblocks a host that the rebuild has finished
// without.
func (g Guard) refuseRebuild(ctx context.Context, t *runner.Target) error {
	isBlocked, err := rebuildstate.IsBlocked(ctx, t)
	if !isBlocked {
		return err
	}
	if !rebuildstate.IsIntact(ctx, api.Of(t.View, t.Get), t.View, g.Namespace+"/"+t.Cluster+"/") {
		return rebuildstate.RefuseUnfinished()
	}
	return t.Ensure(ctx, conf.WithDaemonReload(rebuildstate.BlockFile(false)))
}

// refuseUnknownData refuses to start Patroni if this host has data but etcd has no cluster: the first member to start
// would become the leader, and its data may not be the newest. It does not apply if Patroni is already running.
func (g Guard) refuseUnknownData(ctx context.Context, t *runner.Target, here string, beingMade bool,
	paths postgres.Paths) error {
	unit, err := t.Unit(ctx, conf.Unit)
	if err != nil || conf.Runs(unit) {
		return err
	}
	if beingMade {
		return runner.Refusing("%s holds data (system identifier %s) that etcd does not know", paths.Data, here).
			Because("the cluster %s is being bootstrapped on another host, or its bootstrap was interrupted", t.Cluster).
			Next("if this data is not needed, move it away and run again").
			Next("or, if it is the cluster's data, stop Patroni on the other hosts, move their data away, and run %s",
				rebuildstate.Command())
	}
	if !t.Check && len(t.Group("postgres")) > 1 {
		if err := t.Ensure(ctx, g.announceData(here, t.View)); err != nil {
			return err
		}
	}
	return adviseLostEtcd(runner.Refusing("%s holds data (system identifier %s), but etcd has no record of a cluster %s",
		paths.Data, here, t.Cluster), "")
}

// adviseLostEtcd adds advice for the case that a host holds data but etcd has no record of the cluster. The where
// argument is inserted after "move it away" to say which hosts are meant.
func adviseLostEtcd(r *advice.Problem, where string) error {
	return r.Next("if etcd's data was lost, to start the member with the newest data first, run %s",
		rebuildstate.Command()).
		Next("or, if this data is not needed, move it away%s and run again", where)
}

// guardBootstrap lets a host without data continue if the cluster exists, is being bootstrapped, or may be bootstrapped
// because no other host holds data. It does not apply if Patroni is already running.
func (g Guard) guardBootstrap(ctx context.Context, t *runner.Target, paths postgres.Paths) error {
	f := bootstrapper{Guard: g, view: t.View, data: paths.Data, timeout: t.Patience}
	if len(f.otherHosts()) == 0 {
		return nil
	}
	unit, err := t.Unit(ctx, conf.Unit)
	if err != nil || !slices.Contains([]string{"", "inactive", "failed"}, unit.ActiveState) {
		return err
	}
	return t.Ensure(ctx, modules.Func{Name: "no other host holds data", Find: f.findChange})
}

func (g Guard) initializeKey(v *runner.View) string {
	return g.Namespace + "/" + v.Cluster + "/initialize"
}

// clusterID returns the value of Patroni's initialize key. The key is missing if the cluster was never bootstrapped,
// and empty during the bootstrap.
func (g Guard) clusterID(ctx context.Context, send api.Sender, v *runner.View) (id string, made bool, err error) {
	key := g.initializeKey(v)
	kv, made, err := api.Of(v, send).Get(ctx, []byte(key))
	if err != nil {
		return "", false, fmt.Errorf("cannot read key %s in etcd: %w", key, err)
	}
	return string(kv.Value), made, nil
}

// maxIdle is how long all members may be idle before a bootstrap counts as abandoned. Patroni is briefly idle between
// two of its steps.
const maxIdle = 15 * time.Second

// Watch detects an interrupted bootstrap, for example after a power loss. Such a bootstrap leaves an empty "initialize"
// key in etcd, which would make all members wait forever.
type Watch struct {
	Guard
	View *runner.View
	Data string // PGDATA

	since time.Time // when all members were first seen idle
}

// Abandoned returns a refusal with advice once it is certain that a bootstrap was started but no member is still
// running it.
func (w *Watch) Abandoned(ctx context.Context, r modules.Reader) error {
	id, made, err := w.clusterID(ctx, r.Get, w.View)
	if err != nil || !made || id != "" || mayBeBootstrapping(ctx, r, w.View) {
		w.since = time.Time{}
		return nil // the caller's wait reports what is missing
	}
	if w.since.IsZero() {
		w.since = time.Now()
	}
	if time.Since(w.since) < maxIdle {
		return nil
	}
	first := ""
	if left, err := r.ReadDir(ctx, w.Data); err == nil && len(left) > 0 {
		first = fmt.Sprintf("move %s on this host away, since it holds only a partly initialized cluster; then ", w.Data)
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	known, _ := api.PublishedBy(w.View.Group("etcd")[0])
	return runner.Refusing("the bootstrap of the cluster %s was interrupted, and now every member waits for it",
		w.View.Cluster).
		Because("no member has any data yet").
		Next("to start over, %srun `%s del %s` on %s", first, api.Ctl(known.Client),
			w.initializeKey(w.View), w.View.Group("etcd")[0].Name).
		Next("then run pgrun again")
}

// mayBeBootstrapping reports whether any member may be bootstrapping the cluster. It returns true if a member is
// unreachable.
func mayBeBootstrapping(ctx context.Context, r modules.Reader, v *runner.View) bool {
	snapshot := rest.TakeSnapshot(ctx, r, v.Group("postgres"))
	for _, node := range snapshot.Nodes {
		if node.State != "stopped" {
			return true
		}
	}
	return len(snapshot.Silent) > 0
}
