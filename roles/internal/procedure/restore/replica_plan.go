package restore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
	"github.com/pgrun/pgrun/runner"
)

// replicaPlan tells the replicas, through etcd, what to copy and how far to replay. Only the restoring host writes it,
// in each run until the data is replaced. A restore that an earlier release has brought that far has none.
type replicaPlan struct {
	Began          time.Time   `json:"began"` // the plan's start time
	Backup         repo.Backup `json:"backup"`
	Timeline       string      `json:"timeline"`
	Archives       []int       `json:"archives"`
	IsOtherCluster bool        `json:"other_cluster"`
	// Tablespaces has the OIDs of those in the restoring host's data directory: the old data, and with Fork the restored.
	Tablespaces []string `json:"tablespaces"`
	// Stop is where a replay to a time or to the end of the archive stops for now. The restoring host goes at least as
	// far. Other targets name their record themselves.
	Stop  wal.LSN `json:"stop"`
	Phase phase   `json:"phase"`
	Fork  *fork   `json:"fork"`

	Format release.Format `json:"format"`
}

// phase is how far the restoring host is.
type phase int

const (
	preparing phase = iota + 1
	prepared
	recovered
)

// fork is the start of the restored data's timeline.
type fork struct {
	System   string   `json:"system"`
	Timeline int      `json:"timeline"`
	At       wal.LSN  `json:"at"`
	Files    []string `json:"files"` // its history, and the segments with its first record
}

// readiness is a replica's answer to the replica plan. It gives none while it works.
type readiness string

const (
	ready  readiness = "ready" // it has replayed, and may become synchronous
	unable readiness = "unable"
)

func replicaPlanPrefix(v *runner.View) string { return "/pgrun/" + v.Cluster + "/restore-replicas/" }
func replicaPlanKey(v *runner.View) []byte    { return []byte(replicaPlanPrefix(v) + "guide") }

func readinessPrefix(v *runner.View) string { return replicaPlanPrefix(v) + "of/" }

// readReplicaPlan returns the zero replica plan if this restore has none.
func (j *job) readReplicaPlan(ctx context.Context, r modules.Reader) (g replicaPlan, _ error) {
	kv, exists, err := api.Of(j.View, r.Get).Get(ctx, replicaPlanKey(j.View))
	if !exists || j.plan == nil {
		return g, err
	}
	if err := json.Unmarshal(kv.Value, &g); err != nil {
		return replicaPlan{}, fmt.Errorf("cannot parse the key %s in etcd: %w", kv.Key, err)
	}
	if !g.Began.Equal(j.plan.Began) {
		return replicaPlan{}, nil
	}
	return g, nil
}

const replicaPlanStep = "plan for the replicas in etcd"

// updateReplicaPlan does nothing in a clone, whose copy gets a new identity.
func (j *job) updateReplicaPlan(ctx context.Context, summary string, edit func(*replicaPlan)) error {
	if j.source != "" || j.Check || len(j.Group("postgres")) < 2 {
		return nil
	}
	apply := func(ctx context.Context, h modules.Host) error {
		g, err := j.readReplicaPlan(ctx, h)
		if err != nil {
			return err
		}
		if edit(&g); g.Began.IsZero() {
			return nil
		}
		if g.Tablespaces, err = listTablespaces(ctx, h, j.server.Data); err != nil {
			return err
		}
		return restorestate.PutJSON(ctx, h, j.View, replicaPlanKey(j.View), g)
	}
	return j.Ensure(ctx, modules.Always(replicaPlanStep, modules.Change{
		Label: modules.VerbUpdate.Of(replicaPlanStep).Because(summary).Internal(), Summary: summary, Apply: apply,
	}))
}

// resetReplicaPlan removes what an earlier run has published, before any host of this run reads it.
func (j *job) resetReplicaPlan(ctx context.Context) error {
	if j.Check || j.Group("postgres")[0].Name != j.Host.Name {
		return nil
	}
	keys, err := api.Of(j.View, j.Get).List(ctx, []byte(replicaPlanPrefix(j.View)))
	if len(keys) == 0 {
		return err
	}
	return j.Ensure(ctx, modules.Always(replicaPlanStep, modules.Change{
		Label:   modules.VerbRemove.Of(replicaPlanStep).Because("it is from an earlier run").Internal(),
		Summary: "that of an earlier run is removed",
		Apply: func(ctx context.Context, h modules.Host) error {
			return restorestate.DeletePrefix(ctx, h, j.View, replicaPlanPrefix(j.View))
		},
	}))
}

func (j *job) publishBackup(ctx context.Context) error {
	return j.updateReplicaPlan(ctx, "the backup is "+j.from.Label, func(g *replicaPlan) {
		*g = replicaPlan{
			Began: j.plan.Began, Backup: j.from, Timeline: j.target.timeline, Archives: j.archives,
			IsOtherCluster: j.isOtherCluster, Phase: preparing,
		}
	})
}

func (j *job) publishStop(ctx context.Context, stop wal.LSN) error {
	return j.updateReplicaPlan(ctx, "replay up to "+stop.String(), func(g *replicaPlan) { g.Stop = stop })
}

// publishTimeStop publishes the location that this or an earlier run has found for a target time.
func (j *job) publishTimeStop(ctx context.Context) error {
	for _, marker := range []string{"replayed" + pendingSuffix, "replayed"} { // the unit may rename it meanwhile
		text, err := modules.ReadText(ctx, j, j.markerPath(marker))
		if err != nil {
			return err
		}
		if stop, _ := wal.ParseLSN(text); stop != 0 {
			return j.publishStop(ctx, stop)
		}
	}
	return nil
}

// publishPrepared lets the run go on. If this host replays only after the members have stopped, so do the replicas.
func (j *job) publishPrepared(ctx context.Context) error {
	return j.updateReplicaPlan(ctx, "the restored data is ready", func(g *replicaPlan) {
		if g.Phase = prepared; g.Stop == 0 && j.target.kind == "default" {
			g.Stop = j.findArchiveEnd()
		}
	})
}

// publishFork runs when the restored data is in place, before Patroni gives it yet another timeline.
func (j *job) publishFork(ctx context.Context) error {
	return j.updateReplicaPlan(ctx, "where the new timeline begins", func(g *replicaPlan) {
		g.Fork, _ = j.readFork(ctx) // without it the replicas discard their copies, which must not keep clients out
	})
}

func (j *job) readFork(ctx context.Context) (*fork, error) {
	ctx = context.WithoutCancel(ctx)
	control, err := j.readControlData(ctx, j, j.server.Data)
	if control.SegmentBytes == 0 {
		return nil, err
	}
	f := &fork{System: control.System, Timeline: control.Timeline}
	if f.At, err = j.readTimelineStart(ctx, j, j.server.Data, f.Timeline); err != nil {
		return nil, err
	}
	size := control.SegmentBytes
	first := f.At.SegmentNumber(size)
	f.Files = []string{wal.HistoryName(f.Timeline), wal.NewSegment(f.Timeline, first, size).String()}
	if first+1 < control.Checkpoint.SegmentNumber(size) { // the shutdown has completed all before its checkpoint's
		f.Files = append(f.Files, wal.NewSegment(f.Timeline, first+1, size).String())
	}
	return f, nil
}

func listTablespaces(ctx context.Context, r modules.Reader, data string) (oids []string, _ error) {
	links, err := storage.TablespaceLinks(ctx, r, data)
	for _, link := range links {
		oids = append(oids, path.Base(link.Path))
	}
	return oids, err
}

func (j *job) replicasCopyAfter() bool { return j.source != "" || j.request.DefersReplicas }

// mayLackReplicaCopies reports whether the plan must expect that no replica has a copy when the members stop.
func (j *job) mayLackReplicaCopies() bool {
	return j.replicasCopyAfter() || j.request.DeletesReplicaData
}

// awaitReadyReplica keeps a cluster in strict mode serving until one replica has its copy.
func (j *job) awaitReadyReplica(ctx context.Context) error {
	hasReplayed := j.target.kind != "default" || j.target.isFullRecovery()
	if !hasReplayed || j.isOtherCluster || j.replicasCopyAfter() || !j.isStrict(ctx, j) {
		return nil
	}
	before := repo.Position(j.currentLSN(ctx))
	g, err := j.readReplicaPlan(ctx, j)
	if before == 0 || j.target.needsStop() && g.Stop == 0 { // this host does not serve
		return err
	}
	hasReady, err := j.awaitAnswers(ctx)
	switch {
	case err != nil:
		return err
	case !hasReady && !j.mayLackReplicaCopies():
		return runner.Refusing("no replica that can become synchronous has a copy of the restored data").
			Because("no client could write until one has copied it (patroni.synchronous_mode_strict)").
			Next("correct what the replicas' warnings name, and run this again").
			Next("or accept that outage with -e replicas=after").Next(abandonAdvice)
	case j.target.isFullRecovery() && repo.Position(j.currentLSN(ctx)) > before+smallLag:
		return j.catchUp(ctx)
	}
	return nil
}

// awaitAnswers waits until one replica is ready, or all are unable.
func (j *job) awaitAnswers(ctx context.Context) (hasReady bool, _ error) {
	const awaited = "a replica to finish its copy"
	err := j.awaitPeers(ctx, "a replica has its copy", awaited, func(ctx context.Context) (bool, error) {
		answers, err := api.Of(j.View, j.Get).List(ctx, []byte(readinessPrefix(j.View)))
		hasReady = slices.ContainsFunc(answers, func(kv api.KeyValue) bool { return readiness(kv.Value) == ready })
		return hasReady || len(answers) >= len(j.Group("postgres"))-1, err
	})
	return hasReady, err
}

// awaitPeers waits for what another host of this run writes to etcd.
//
// Gauge: that host's own. Its failure ends the run, or is the answer.
func (j *job) awaitPeers(ctx context.Context, name, awaited string, isMet func(context.Context) (bool, error)) error {
	return j.Ensure(ctx, modules.Always(name, modules.Change{
		Label: modules.VerbWait.Of("for " + awaited), Waits: true, Deadline: gauge.Deadline,
		Apply: func(ctx context.Context, _ modules.Host) error {
			hidden := gauge.WithDisplay(ctx, func(gauge.Progress) {})
			return pollEtcd(ctx, func(ctx context.Context) (bool, error) {
				isMet, err := isMet(ctx)
				if err == nil {
					gauge.Report(hidden, gauge.Reading{What: name, Pulse: time.Now().UnixNano()})
				}
				return isMet, err
			})
		},
	}))
}

// pollEtcd outlasts an etcd that fails for a while.
//
// Bounded: by the caller's context.
func pollEtcd(ctx context.Context, isMet func(context.Context) (bool, error)) error {
	for began := time.Now(); ; {
		isMet, failure := isMet(ctx)
		if isMet {
			return nil
		}
		if err := modules.Pause(ctx, min(100*time.Millisecond+time.Since(began)/100, time.Second)); err != nil {
			return errors.Join(err, failure)
		}
	}
}
