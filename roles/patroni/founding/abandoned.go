package founding

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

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
	return runner.Refusing("a host began to make the cluster %s and was interrupted, and now every member waits for it", w.View.Cluster).
		Because("no member has any data yet").
		Next("to begin anew, %srun `%s del %s` on %s, and run pgrun again", first, api.Ctl(known.Client), w.key(w.View), w.View.Group("etcd")[0].Name)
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
