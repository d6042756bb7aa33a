package pgbackrest

import (
	"context"
	"errors"
	"io/fs"
	"strings"

	"github.com/pgrun/pgrun/internal/hostcmd/backup"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/runner"
)

// Footprints implements runner.Occupant. The backups are not in it: see destroyBackups.
func (r *Role) Footprints(ctx context.Context, o *runner.Observer, c runner.Claims) ([]runner.Footprint, error) {
	kept := runner.Footprint{Kept: c.Folders}
	if r.SharedFolder != "" {
		kept.Kept = append(kept.Kept, r.SharedFolder)
	}
	if ours, err := isSetUp(ctx, o); !ours {
		return []runner.Footprint{kept}, err
	}
	kept.Note = r.describeBackups(o)
	l, logs := layoutOf(o.View), "/var/log/pgbackrest/"+o.Cluster
	own := runner.Footprint{
		Stage: runner.StageSchedule,
		Jobs:  []string{l.backupUnit("full"), l.backupUnit("diff"), l.backupUnit("incr"), l.restoreTestName() + ".service"},
		Files: []string{unitDir + l.backupUnit(""), l.spoolDir() + "/archive/" + o.Cluster, l.Dir()},
	}
	list := []runner.Footprint{
		kept, own, footprint.Service(runner.StageStore, []string{l.serverUnit()}),
		footprint.Timer("pgrun-missing-wal" + l.Suffix),
	}
	for _, timer := range r.backupTimers(o.View) {
		list = append(list, footprint.Timer(strings.TrimSuffix(timer.name, ".timer")))
	}
	if o.Host.In("postgres") { // a new cluster would find dropped WAL in these logs
		list = append(list, footprint.Timer(droppedUnit, logs+"-archive-push-async.log", logs+"-push-all.log"),
			runner.Footprint{Stage: runner.StageSchedule, Jobs: []string{
				"pgrun-restore.service", "pgrun-restore-files.service", "pgrun-restore-replay.service",
			}})
	}
	if o.Host.In(group) {
		list = append(list, runner.Footprint{
			Stage: runner.StageMachine, Units: []string{l.copyUnit()}, Data: []string{r.copyDir(), r.restoreTestDir()},
			Files: []string{unitDir + l.copyUnit(), r.reportPath(), backup.UnfinishedFile(r.reportPath())},
		})
	}
	if o.Host.Guest() {
		list = append(list, runner.Footprint{Files: []string{unitDir + l.serverUnit()}})
	}
	return list, nil
}

// isSetUp reports whether pgrun has configured pgBackRest on this host. It refuses another cluster's configuration.
func isSetUp(ctx context.Context, o *runner.Observer) (bool, error) {
	l := layoutOf(o.View)
	text, err := o.ReadFile(ctx, l.Config(), modules.MaxFile)
	if errors.Is(err, fs.ErrNotExist) { // a broken host
		rest, err := modules.Lookup(ctx, o, unitDir+l.serverUnit()+".d/pgrun.conf")
		return rest != nil, err
	}
	if !strings.HasPrefix(string(text), fileHeader) {
		return false, err
	}
	if !strings.Contains(string(text), "\n["+o.Cluster+"]\n") {
		return false, footprint.RefuseOtherCluster(o.View, l.Config(), stanzaOf(string(text)))
	}
	return true, nil
}
