// Package downtime holds a host's record of stop.yml, start.yml, destroy.yml and remove-node.yml. It is a file,
// since etcd may be down.
package downtime

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/runner"
)

// Record is a host's record of a downtime. It is a stored format.
type Record struct {
	Phase    Phase     `json:"phase"`
	Operator string    `json:"operator"`
	Began    time.Time `json:"began"`
	// Leader is the member that was the leader when Patroni paused. Only members have it.
	Leader string `json:"leader,omitempty"`
	// Footprints are what start.yml starts, or what destroy.yml removes. A resumed run could not find them again.
	Footprints []runner.Footprint `json:"footprints"`

	Format release.Format `json:"format"`
}

// Save stores the record on the host.
func (r Record) Save(ctx context.Context, t *runner.Target) error {
	return saveRecord(ctx, t, RecordPath(t.Cluster), string(r.Phase), r)
}

func saveRecord[T Record | Removal](ctx context.Context, t *runner.Target, path, name string, record T) error {
	text, err := json.MarshalIndent(record, "", "  ")
	if err != nil {
		return err
	}
	dir, err := modules.Lookup(ctx, t, StateDir)
	if err != nil {
		return err
	}
	var steps []modules.Module
	if dir == nil {
		steps = append(steps, modules.Directory{Path: StateDir, Attributes: modules.Root(0o755)})
	}
	file := modules.File{Path: path, Content: string(text) + "\n", Attributes: modules.Root(0o644), IsMarker: true}
	return t.Ensure(ctx, append(steps, modules.Func{Name: "record: " + name, Find: file.Check})...)
}

// Enter begins a phase, unless an interrupted run has begun it.
func (r *Record) Enter(phase Phase, operator string) {
	if r.Phase != phase {
		r.Phase, r.Operator, r.Began = phase, operator, time.Now().UTC().Truncate(time.Second)
	}
}

// Add records what is new in a footprint.
func (r *Record) Add(f runner.Footprint) {
	for _, known := range r.Footprints {
		f.Units, f.Jobs = Without(f.Units, known.Units), Without(f.Jobs, known.Jobs)
		f.Data, f.Files = Without(f.Data, known.Data), Without(f.Files, known.Files)
	}
	if len(f.Units)+len(f.Jobs)+len(f.Data)+len(f.Files) > 0 {
		r.Footprints = append(r.Footprints, f)
	}
}

// Without returns a copy of list that lacks the unwanted names.
func Without(list, unwanted []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(name string) bool { return slices.Contains(unwanted, name) })
}

// HasMember reports whether the record covers a Patroni.
func (r Record) HasMember() bool { return len(r.Merge(runner.StageDatabase).Units) > 0 }

// FindDowntime returns why the host is out of service, or nil.
func FindDowntime(ctx context.Context, r modules.Reader, cluster string) *runner.Downtime {
	record, err := Read(ctx, r, cluster)
	if errors.Is(err, fs.ErrPermission) { // without root, a run cannot start anything
		return nil
	}
	if err != nil {
		return &runner.Downtime{Refusal: runner.Refusing("cannot tell whether the cluster is stopped: %w", err).
			Next("repair that file, or remove it and run `pgrun site.yml`")}
	}
	switch record.Phase {
	case "":
		return findRemoval(ctx, r, cluster)
	case Destroying:
		return &runner.Downtime{Refusal: RefuseHalfDestroyed(cluster)}
	case Starting:
		return &runner.Downtime{Ending: true, Refusal: runner.Refusing("the start of %s has not finished", cluster).
			Next("run `pgrun start.yml`")}
	}
	refusal := runner.Refusing("the stop of %s has not finished", cluster)
	if record.Phase == Stopped {
		live, _ := footprint.SelectUnits(ctx, r, record.Merge().Units, IsLive) // without systemd's answer, the record counts
		if len(live) == 0 {
			return &runner.Downtime{Stopped: true, Refusal: runner.Refusing("%s was stopped by %s", cluster,
				record.Operator).Next("to start it, run `pgrun start.yml`")}
		}
		refusal = runner.Refusing("%s was stopped, but somebody has started or enabled %s", cluster, strings.Join(live, ", "))
	}
	// The start comes first, because only it leads out of a stop that was refused halfway.
	return &runner.Downtime{Refusal: refusal.Next("to cancel the stop, run `pgrun start.yml`").
		Next("or, to finish it, run `pgrun stop.yml`")}
}

// RefuseHalfDestroyed is the refusal for a host in the phase Destroying.
func RefuseHalfDestroyed(cluster string) *advice.Problem {
	return runner.Refusing("%s is being destroyed, and that has not finished", cluster).
		Next("run `pgrun destroy.yml -e consent=%s`", cluster)
}

// StopAhead stops one of the units that the running stop.yml or destroy.yml would stop later.
func StopAhead(ctx context.Context, t *runner.Target, name string) error {
	record, err := Read(ctx, t, t.Cluster)
	if err != nil {
		return err
	}
	name = linux.UnitName(name)
	if record.Phase != Stopping && record.Phase != Destroying || !slices.Contains(record.Merge().Units, name) {
		return nil
	}
	return t.Ensure(ctx, footprint.StopUnit(name))
}

// StateDir holds what pgrun records on a host.
const StateDir = "/var/lib/pgrun"

// Phase is how far a host is out of service. It is "" for a host in service.
type Phase string

// The phases.
const (
	Stopping   Phase = "stopping"
	Stopped    Phase = "stopped"
	Starting   Phase = "starting"
	Destroying Phase = "destroying"
)

// RecordPath returns the file of a cluster's record.
func RecordPath(cluster string) string { return StateDir + "/downtime-" + cluster + ".json" }

// Read returns the host's record, which is zero if there is none.
func Read(ctx context.Context, r modules.Reader, cluster string) (record Record, _ error) {
	text, err := r.ReadFile(ctx, RecordPath(cluster), 0)
	if errors.Is(err, fs.ErrNotExist) {
		return record, nil
	}
	if err != nil {
		return record, err
	}
	if err := json.Unmarshal(text, &record); err != nil {
		return record, fmt.Errorf("%s is damaged: %w", RecordPath(cluster), err)
	}
	return record, nil
}

// Merge returns the recorded footprints of the given stages as one, or those of all stages if none is given.
func (r Record) Merge(stages ...runner.Stage) (all runner.Footprint) {
	for _, f := range r.Footprints {
		if len(stages) == 0 || slices.Contains(stages, f.Stage) {
			all.Units, all.Jobs = append(all.Units, f.Units...), append(all.Jobs, f.Jobs...)
			all.Data, all.Files = append(all.Data, f.Data...), append(all.Files, f.Files...)
		}
	}
	return all
}

// DeletesBackups reports whether the run has -e backups=delete.
func DeletesBackups(o *runner.Observer) bool { return o.Given["backups"] == "delete" }

// During returns an action that does nothing unless the host's record is in the phase.
func During(
	phase Phase, do func(context.Context, *runner.Target, Record) error,
) func(context.Context, *runner.Target) error {
	return func(ctx context.Context, t *runner.Target) error {
		record, err := Read(ctx, t, t.Cluster)
		if err != nil {
			return err
		}
		if record.Phase != phase {
			return nil
		}
		return do(ctx, t, record)
	}
}
