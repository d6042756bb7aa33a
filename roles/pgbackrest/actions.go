package pgbackrest

import (
	"cmp"
	"context"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/logs/history"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/internal/status/audit"
	"github.com/pgrun/pgrun/internal/status/details"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/roles/internal/state/clonestate"
	"github.com/pgrun/pgrun/roles/internal/state/regionstate"
	"github.com/pgrun/pgrun/roles/internal/status/backupstatus"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

// request holds the variables of a run that the role reads.
type request struct {
	restorekit.Request
	backupType string // of backup.yml
	failoverTo string // the cluster that a failover promotes
}

func parseRequest(given map[string]string) request {
	return request{restorekit.ParseRequest(given), cmp.Or(given["type"], "incr"), given["to"]}
}

// Actions returns the actions of the pgbackrest role.
func (r *Role) Actions() []runner.Action {
	// All hosts restart and upgrade pgBackRest at once, because different versions cannot talk to each other. The restart
	// does not affect database clients.
	actions := service.AtOnce(service.Actions(r.serviceSpec))
	for i := range actions {
		wanted := r.Wanted
		switch actions[i].Name {
		case "restart", "healthy", "recovered":
			wanted = func(v *runner.View) bool { return r.Wanted(v) && r.runsTLSServer(v) }
		case "ready":
			actions[i].Do = r.withUpgradeChecks(actions[i].Do)
		case "status":
			actions[i].Show, actions[i].SameVersion = r.showStatus, true
		}
		actions[i].Wanted = wanted
	}
	idle := platform.Objecting(queries.Idle, refuseDuringBackup).Where(r.takesBackups)
	idle.Do = r.refuseRebootDuringBackup
	actions = append(actions, backupstatus.StartableAction(r.serviceSpec, r.Wanted))
	return append(append(actions, service.Reload(r.serviceSpec),
		runner.Action{Name: "check", Wanted: r.Wanted, Unanimous: true, Do: r.runPreflight},
		idle,
		runner.Action{Name: platform.ActionAwaitIdle, Wanted: r.takesBackups, Do: r.awaitBackup},
		runner.Action{Name: "archivable", Wanted: r.backsUpToOneOfSeveral, Unanimous: true, Do: r.checkArchivable},
		runner.Action{Name: "archive", Wanted: r.Wanted, Alike: installedVersion, SameVersion: true,
			Do: withLocales(r.ensureArchive)},
		runner.Action{Name: "backup", Wanted: r.takesBackups, Do: r.backupAction(true), Takes: []runner.Variable{
			{Name: "type", Form: "full|diff|incr", Valid: validateBackupType,
				What: "the type of backup; the default is incr, which copies the changes since the last backup"},
		}},
		runner.Action{Name: regionstate.Archive, Wanted: r.Wanted, Do: r.archiveAfterFailover},
		runner.Action{Name: clonestate.Stanza, Wanted: r.takesBackups, Unanimous: true, Do: r.adoptClone},
		runner.Action{Name: "begin-backup", Wanted: r.takesBackups, Do: r.backupAction(false)},
		runner.Action{Name: details.Action, Wanted: r.takesBackups, Show: r.showTimelines},
		runner.Answering(queries.Backups, r.showStoredBackups).Where(isBackupHost),
		runner.Answering(queries.BackupGauge, r.showBackupGauge).Where(r.takesBackups),
		r.historyAction(),
		runner.Action{Name: audit.Action, Wanted: r.takesBackups, Show: r.auditBackups},
		r.destroyCheckAction(), r.destroyBackupsAction(),
		runner.Action{Name: "try", Wanted: isBackupHost, Do: withLocales(onlyPrimary(r.runRestoreTest))},
	), r.upgradeActions()...)
}

// awaitBackup keeps a reboot from interrupting a backup.
//
// Gauge: the backup's. One that was started by hand has none, and is refused.
func (r *Role) awaitBackup(ctx context.Context, t *runner.Target) error {
	host := r.statusHost(t.View)
	met := func(ctx context.Context, reader modules.Reader) (string, error) {
		reading := host.ReadBackupGauge(ctx, reader)
		if reading.What == "" {
			return "", ctx.Err()
		}
		gauge.Report(ctx, reading)
		return "a reboot would interrupt the backup", nil
	}
	return t.Ensure(ctx, modules.Until{Name: "no backup runs", For: "the running backup to finish", Met: met,
		Deadline: gauge.Standstill})
}

func (r *Role) refuseRebootDuringBackup(ctx context.Context, t *runner.Target) error {
	if t.Check && r.statusHost(t.View).ReadBackupGauge(ctx, t).What != "" {
		return nil // a real run would have waited
	}
	return refuseDuringBackup(ctx, t.Observer)
}

func refuseDuringBackup(ctx context.Context, o *runner.Observer) error {
	has, err := repo.Read(ctx, o, repo.Of(o.View))
	if err != nil {
		return err
	}
	if !has.Status.Lock.Backup.Held {
		return nil
	}
	return runner.Refusing("a backup of %s is running, and a reboot would interrupt it", o.Cluster).
		Next("run the same command again when the backup has finished").
		Next("to see its progress, run `pgrun status`")
}

// historyAction reports the backups and restore tests that have failed.
func (r *Role) historyAction() runner.Action {
	action := history.NewAction(func(ctx context.Context, o *runner.Observer, p history.Period) (runner.Status, error) {
		l := layoutOf(o.View)
		return history.ShowFailedJobs(ctx, o, p, map[string]string{
			l.backupUnit("full"): "a full backup", l.backupUnit("diff"): "a differential backup",
			l.backupUnit("incr"): "an incremental backup", l.restoreTestName() + ".service": "the restore test",
		})
	})
	action.Wanted = r.takesBackups
	return action
}
