// Package founding decides whether Patroni may be started on a host, by the data
// there and on the other hosts. A Patroni without data that finds no cluster in
// etcd makes a new, empty one: under the old name, that takes the clients away
// from their data.
package founding

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Guard refuses to start Patroni where that could harm the cluster.
type Guard struct {
	Namespace string   // of Patroni's keys in etcd
	Without   []string // hosts that a new cluster does not wait for
}

// RefuseForeignData refuses where the data folder belongs to another cluster than
// the one whose system identifier is in etcd. Patroni itself would not start then,
// and pgrun deletes neither.
func (g Guard) RefuseForeignData(ctx context.Context, t *runner.Target, paths postgres.Paths) error {
	var here, there string
	var made bool
	known, err := t.Known(ctx, "the data's system identifier", func(ctx context.Context) (err error) {
		here, err = dataID(ctx, t, paths)
		return err
	})
	if err != nil || !known {
		return err
	}
	if here == "" {
		return g.refuseToFound(ctx, t, paths)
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
		return runner.Refusing("the data in %s has the system identifier %s, and the cluster %s in etcd has %s", paths.Data,
			here, t.Cluster, there).
			Because("they are two clusters").
			Next("if this host's data is not needed, move %s away and run again", paths.Data).
			Next("or, if etcd's entry is left over, give the cluster another name")
	}
	return nil
}

// refuseUnknownData refuses to start where there is data and etcd knows of no
// cluster: the first member to start would lead with the data that it has, which
// may not be the newest. Where Patroni runs, that is decided already.
func (g Guard) refuseUnknownData(ctx context.Context, t *runner.Target, here string, beingMade bool, paths postgres.Paths) error {
	unit, err := t.Unit(ctx, conf.Unit)
	if err != nil || conf.Runs(unit) {
		return err
	}
	if beingMade {
		return runner.Refusing("%s holds data (system identifier %s), and the cluster %s is being made on another host, "+
			"or that was interrupted", paths.Data, here, t.Cluster).
			Next("if this data is not needed, move it away and run again").
			Next("or, if it is the cluster's, stop Patroni on the other hosts, run `systemctl start patroni` here, " +
				"see that it leads, and run again")
	}
	if !t.Check && len(t.Group("postgres")) > 1 {
		if err := t.Ensure(ctx, g.announceData(here, t.View)); err != nil {
			return err
		}
	}
	return lostEtcd(runner.Refusing("%s holds data (system identifier %s), and etcd knows nothing of a cluster %s",
		paths.Data, here, t.Cluster), "")
}

// lostEtcd adds the ways out for data that etcd knows nothing of. where says on which hosts it is.
func lostEtcd(r *runner.Refusal, where string) error {
	return r.Next("if etcd's data was lost: find the host with the newest data, run `systemctl start patroni` there, "+
		"see that it leads, and run again").
		Next("or, if this data is not needed, move it away%s and run again", where)
}

// refuseToFound lets a host without data go on when the cluster exists, is being
// made, or may be made because no other host holds data. A Patroni that runs has
// gone on already.
func (g Guard) refuseToFound(ctx context.Context, t *runner.Target, paths postgres.Paths) error {
	f := founder{Guard: g, view: t.View, data: paths.Data, patience: t.Patience}
	if len(f.others()) == 0 {
		return nil
	}
	unit, err := t.Unit(ctx, conf.Unit)
	if err != nil || !slices.Contains([]string{"", "inactive", "failed"}, unit.ActiveState) {
		return err
	}
	return t.Ensure(ctx, modules.Func{Name: "no other host holds data", Find: f.find})
}

func (g Guard) key(v *runner.View) string { return g.Namespace + "/" + v.Cluster + "/initialize" }

// clusterID returns Patroni's key initialize. Without the key the cluster was
// never made; while the cluster is being made, the key is empty.
func (g Guard) clusterID(ctx context.Context, send api.Sender, v *runner.View) (id string, made bool, err error) {
	key := g.key(v)
	kv, made, err := api.Of(v, send).Get(ctx, []byte(key))
	if err != nil {
		return "", false, fmt.Errorf("read %s in etcd: %w", key, err)
	}
	return string(kv.Value), made, nil
}

// idle is how long no member may work on a cluster that is being made. Between two of its
// steps, Patroni is idle for a moment.
const idle = 15 * time.Second

// Watch looks for a cluster that a host began to make and will not finish: it lost power,
// for example. Its empty key in etcd stays, and all members wait for it for ever.
type Watch struct {
	Guard
	View *runner.View
	Data string // PGDATA

	since time.Time // when no member was seen to work
}

// Abandoned returns a refusal that says what to do, once that is certain.
func (w *Watch) Abandoned(ctx context.Context, r modules.Reader) error {
	id, made, err := w.clusterID(ctx, r.Get, w.View)
	if err != nil || !made || id != "" || working(ctx, r, w.View) {
		w.since = time.Time{}
		return nil // the wait itself reports what is missing
	}
	if w.since.IsZero() {
		w.since = time.Now()
	}
	if time.Since(w.since) < idle {
		return nil
	}
	first := ""
	if left, err := r.ReadDir(ctx, w.Data); err == nil && len(left) > 0 {
		first = fmt.Sprintf("move %s on this host away, since it holds only the beginning of a cluster; then ", w.Data)
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	known, _ := api.PublishedBy(w.View.Group("etcd")[0])
	return runner.Refusing("a host began to make the cluster %s and was interrupted, and now every member waits for it",
		w.View.Cluster).
		Because("no member has any data yet").
		Next("to begin anew, %srun `%s del %s` on %s, and run pgrun again", first, api.Ctl(known.Client), w.key(w.View),
			w.View.Group("etcd")[0].Name)
}

// working reports whether a member may be making the cluster. One that does not answer may.
func working(ctx context.Context, r modules.Reader, v *runner.View) bool {
	snapshot := rest.TakeSnapshot(ctx, r, v.Group("postgres"))
	for _, node := range snapshot.Nodes {
		if node.State != "stopped" {
			return true
		}
	}
	return len(snapshot.Silent) > 0
}
