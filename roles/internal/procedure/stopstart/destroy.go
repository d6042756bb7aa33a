package stopstart

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/host/datadir"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/roles/internal/state/downtime"
	"github.com/pgrun/pgrun/runner"
)

// planDestroy returns the record with all that is to be removed, and the roles' notes.
func planDestroy(ctx context.Context, t *runner.Target) (record downtime.Record, notes []string, err error) {
	if record, err = downtime.Read(ctx, t, t.Cluster); err != nil {
		return record, nil, err
	}
	all, err := footprint.Find(ctx, t.Observer)
	if err != nil {
		return record, nil, err
	}
	var kept []string
	for _, f := range all {
		kept = append(kept, f.Kept...)
		if f.Note != "" {
			notes = append(notes, f.Note)
		}
	}
	for _, f := range all {
		if f, err = selectPresent(ctx, t, f, kept); err != nil {
			return record, nil, err
		}
		record.Add(f)
	}
	return record, notes, refuseUnsafe(record.Merge(), kept)
}

// selectPresent reduces a footprint to what is on the host, and is not to be kept.
func selectPresent(
	ctx context.Context, r modules.Reader, f runner.Footprint, kept []string,
) (_ runner.Footprint, err error) {
	if f.Proof == "" { // with a proof, a stopped unit counts too: PostgreSQL may have outlived its Patroni
		if f.Units, err = footprint.SelectUnits(ctx, r, f.Units, downtime.IsLive); err != nil {
			return f, err
		}
	}
	if f.Data, err = footprint.SelectPaths(ctx, r, f.Data); err != nil {
		return f, err
	}
	f.Files, err = footprint.SelectPaths(ctx, r, downtime.Without(f.Files, kept))
	return f, err
}

// refuseUnsafe refuses to delete a directory of the system, or one that contains something that must remain.
func refuseUnsafe(f runner.Footprint, kept []string) error {
	for _, dir := range f.Data {
		if !path.IsAbs(dir) || path.Clean(dir) != dir || datadir.SystemFolder(dir) != "" {
			return runner.Refusing("%q is not a data directory that pgrun deletes", dir).
				Next("delete the cluster's data there by hand, and run this again")
		}
	}
	for _, dir := range slices.Concat(f.Data, f.Files) {
		for _, inner := range kept {
			if strings.HasPrefix(inner+"/", dir+"/") {
				return runner.Refusing("%s would be deleted, but %s must remain", dir, inner).
					Next("move it elsewhere, and correct the inventory")
			}
		}
	}
	return nil
}

// refuseUnmounted refuses a host whose data would survive unseen, and come back in a new cluster.
func refuseUnmounted(ctx context.Context, t *runner.Target) error {
	for _, c := range t.Host.Claims {
		for _, dir := range c.Folders {
			if c.Guest != "" || !path.IsAbs(dir) {
				continue
			}
			why, err := datadir.Unmounted(ctx, t, dir)
			if err != nil {
				return err
			}
			if why != "" {
				return runner.Refusing("%s", why)
			}
		}
	}
	return nil
}

func checkDestroy(ctx context.Context, t *runner.Target) error {
	if err := refuseTags(t); err != nil {
		return err
	}
	if err := refuseUnmounted(ctx, t); err != nil {
		return err
	}
	if _, _, err := planDestroy(ctx, t); err != nil {
		return err
	}
	var risks override.Risks
	clients, err := findClients(ctx, t.Observer)
	risks.Add(t.Observer, override.Force(), DescribeClients(t.View, clients, err))
	return risks.Preview(t)
}

// beginDestroy lists what the host loses, and records it.
func beginDestroy(ctx context.Context, t *runner.Target) error {
	record, notes, err := planDestroy(ctx, t)
	if err != nil {
		return err
	}
	if record.Phase == "" && len(record.Footprints) == 0 {
		return nil
	}
	all := record.Merge()
	lines := slices.Concat(formatList("removes the services", all.Units), formatList("deletes the data", all.Data),
		formatList("deletes the files", all.Files), notes)
	for _, line := range lines { // as steps, because only check mode shows a plan, and only its first lines
		listed := modules.Change{Summary: line, Label: modules.Verb("plan").Of("the removal").Because(line),
			Apply: func(context.Context, modules.Host) error { return nil }}
		if err := t.Ensure(ctx, modules.Always("list", listed)); err != nil {
			return err
		}
	}
	warnOfRelated(t)
	if t.Check {
		t.EndRun()
		t.Plan(0, "stops permanently, and loses what is listed above")
		return nil
	}
	record.Enter(downtime.Destroying, t.Operator)
	return record.Save(ctx, t)
}

// formatList returns lines that are short enough not to be truncated.
func formatList(verb string, names []string) (lines []string) {
	for some := range slices.Chunk(names, 12) {
		lines = append(lines, verb+" "+strings.Join(some, ", "))
	}
	return lines
}

func warnOfRelated(t *runner.Target) {
	const advice = "unless you build %s again, take it out of the inventory and run site.yml"
	if partner := t.Partner().Name; partner != "" {
		t.Warn("%s is not changed, and keeps its replication slot and the WAL for its partner: "+advice, partner, t.Cluster)
	}
	if len(t.Watch.By) > 0 {
		t.Warn("the monitor hosts of another cluster will miss this one: "+advice, t.Cluster)
	}
}

func stopEverything(ctx context.Context, t *runner.Target, record downtime.Record) error {
	return record.StopStages(ctx, t, runner.StageService, runner.StageStore, runner.StageMachine)
}

func deleteFootprints(ctx context.Context, t *runner.Target, record downtime.Record) error {
	all := record.Merge()
	units := slices.Concat(all.Units, all.Jobs)
	live, err := footprint.SelectUnits(ctx, t, units, downtime.IsLive)
	if err != nil {
		return err
	}
	if len(live) > 0 {
		return runner.Refusing("%s has started again, so nothing is deleted on %s", live[0], t.Host.Name).
			Next("find out what starts it, and run this again")
	}
	var steps []modules.Module
	for _, dir := range all.Data {
		steps = append(steps, footprint.Delete("delete "+dir, dir))
	}
	reload := func(ctx context.Context, h modules.Host) error {
		if err := footprint.ResetFailed(ctx, h, units...); err != nil {
			return err
		}
		return h.Job(ctx, "", "daemon-reload")
	}
	return t.Ensure(ctx, append(steps, footprint.Delete("delete configuration, keys and state", all.Files...),
		modules.Always("reload systemd", modules.Change{Summary: "its unit files changed", Apply: reload,
			Label: modules.VerbReload.Of("systemd")}))...)
}

// finishDestroy has a play of its own, so that no host can be built anew while another still has data.
func finishDestroy(ctx context.Context, t *runner.Target, _ downtime.Record) error {
	return removeRecord(ctx, t)
}
