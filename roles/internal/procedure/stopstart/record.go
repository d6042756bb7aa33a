package stopstart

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
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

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

// Record is a host's record of a downtime. It is a stored format.
type Record struct {
	Phase    Phase     `json:"phase"`
	Operator string    `json:"operator"`
	Began    time.Time `json:"began"`
	// Leader is the member that was the leader when Patroni paused. Only members have it.
	Leader string `json:"leader,omitempty"`
	// Footprints are what start.yml starts, or what destroy.yml removes. A resumed run could not find them again.
	Footprints []runner.Footprint `json:"footprints"`
}

func recordPath(cluster string) string { return StateDir + "/downtime-" + cluster + ".json" }

// Read returns the host's record, which is zero if there is none.
func Read(ctx context.Context, r modules.Reader, cluster string) (record Record, _ error) {
	text, err := r.ReadFile(ctx, recordPath(cluster), 0)
	if errors.Is(err, fs.ErrNotExist) {
		return record, nil
	}
	if err != nil {
		return record, err
	}
	if err := json.Unmarshal(text, &record); err != nil {
		return record, fmt.Errorf("%s is damaged: %w", recordPath(cluster), err)
	}
	return record, nil
}

// Save stores the record on the host.
func (r Record) Save(ctx context.Context, t *runner.Target) error {
	text, err := json.MarshalIndent(r, "", "  ")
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
	file := modules.File{Path: recordPath(t.Cluster), Content: string(text) + "\n", Attributes: modules.Root(0o644),
		IsMarker: true}
	return t.Ensure(ctx, append(steps, modules.Func{Name: "record: " + string(r.Phase), Find: file.Check})...)
}

func removeRecord(ctx context.Context, t *runner.Target) error {
	return t.Ensure(ctx, modules.File{Path: recordPath(t.Cluster), Absent: true, IsMarker: true})
}

// enter begins a phase, unless an interrupted run has begun it.
func (r *Record) enter(phase Phase, operator string) {
	if r.Phase != phase {
		r.Phase, r.Operator, r.Began = phase, operator, time.Now().UTC().Truncate(time.Second)
	}
}

// add records what is new in a footprint.
func (r *Record) add(f runner.Footprint) {
	for _, known := range r.Footprints {
		f.Units, f.Jobs = without(f.Units, known.Units), without(f.Jobs, known.Jobs)
		f.Data, f.Files = without(f.Data, known.Data), without(f.Files, known.Files)
	}
	if len(f.Units)+len(f.Jobs)+len(f.Data)+len(f.Files) > 0 {
		r.Footprints = append(r.Footprints, f)
	}
}

func without(list, unwanted []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(name string) bool { return slices.Contains(unwanted, name) })
}

// merge returns the recorded footprints of the given stages as one, or those of all stages if none is given.
func (r Record) merge(stages ...runner.Stage) (all runner.Footprint) {
	for _, f := range r.Footprints {
		if len(stages) == 0 || slices.Contains(stages, f.Stage) {
			all.Units, all.Jobs = append(all.Units, f.Units...), append(all.Jobs, f.Jobs...)
			all.Data, all.Files = append(all.Data, f.Data...), append(all.Files, f.Files...)
		}
	}
	return all
}

// HasMember reports whether the record covers a Patroni.
func (r Record) HasMember() bool { return len(r.merge(runner.StageDatabase).Units) > 0 }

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
		return nil
	case Destroying:
		return &runner.Downtime{Refusal: refuseHalfDestroyed(cluster)}
	case Starting:
		return &runner.Downtime{Ending: true, Refusal: runner.Refusing("the start of %s has not finished", cluster).
			Next("run `pgrun start.yml`")}
	}
	refusal := runner.Refusing("the stop of %s has not finished", cluster)
	if record.Phase == Stopped {
		live, _ := selectUnits(ctx, r, record.merge().Units, isLive) // without systemd's answer, the record counts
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

func refuseHalfDestroyed(cluster string) *advice.Problem {
	return runner.Refusing("%s is being destroyed, and that has not finished", cluster).
		Next("run `pgrun destroy.yml -e consent=%s`", cluster)
}
