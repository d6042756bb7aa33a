package attach

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/roles/internal/procedure/backupexpire"
	"github.com/pgrun/pgrun/roles/internal/procedure/restore"
	"github.com/pgrun/pgrun/roles/internal/seam"
	"github.com/pgrun/pgrun/roles/internal/state/clonestate"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
	"github.com/pgrun/pgrun/roles/pgbackrest"
	"github.com/pgrun/pgrun/runner"
)

// PgBackRest attaches the restore, the point-in-time copy and the deletion of backups.
func PgBackRest(section runner.Role) runner.Role {
	role := section.(*pgbackrest.Role)
	return backupRole{role, pgbackrest.Open(role).(seam.BackupRole).Seam()}
}

type backupRole struct {
	*pgbackrest.Role
	seam seam.Backups
}

// Procedures returns the restore, the deletion of backups, the point-in-time copy and the pgBackRest upgrade. Clusters
// that share a machine are upgraded together, since a machine has only one pgBackRest version.
func (backupRole) Procedures() []runner.Procedure {
	return []runner.Procedure{restorestate.Procedure(), clonestate.Procedure(), expireProcedure(), {
		Name: "restore-copy", Playbook: "restore-copy.yml", Scope: runner.OneCluster | runner.AllHosts,
		Steps: []runner.Step{{Role: pgbackrest.Name, Action: "copy"}},
	}, {
		Name: "upgrade of pgBackRest", Playbook: "rolling-upgrade.yml", Scope: platform.SharedMachines,
		Steps: []runner.Step{{Role: pgbackrest.Name, Action: "download"}},
	}}
}

// Actions returns the role's own actions, and then those of restore.yml in order, of restore-undo.yml,
// restore-copy.yml and backup-expire.yml.
func (r backupRole) Actions() []runner.Action {
	chooser := seam.CopyChooser{Choose: restore.CopyOf, Describe: restore.DescribeCopy}
	member := func(v *runner.View) bool { return v.Host.In("postgres") && r.Wanted(v) }
	isBackupHost := func(v *runner.View) bool { return v.Host.In(runner.Backups) }
	return slices.Concat(r.Role.Actions(), []runner.Action{
		{Name: "archive-stopped", Wanted: member, Do: restore.ArchiveStopped},
		{Name: "restorable", Wanted: member, Unanimous: true, Takes: restorekit.Variables(),
			Do: unlessStandby(restore.CheckRestorable)},
		{Name: "prepare", Wanted: member, Unanimous: true, Do: restore.Prepare},
		{Name: "check-restored", Wanted: member, Unanimous: true, Do: restore.CheckRestored},
		{Name: "halt", Wanted: member, OneByOne: true, Due: restore.ExplainStop, Rank: restore.RankStop,
			Do: restore.StopMember},
		{Name: "end-recovery", Wanted: member, Unanimous: true, Do: restore.EndRecovery},
		{Name: "restore", Wanted: member, Unanimous: true, Do: restore.Replace},
		{Name: "follow", Wanted: member, Unanimous: true, Do: restore.Follow},
		{Name: "finish", Wanted: member, Unanimous: true, Do: restore.MarkFollowed},
		// Skipped after a failure, so that the same command can resume the restore.
		{Name: "complete", Wanted: member, Proof: true, Do: restore.CloseProcedure},
		{Name: "undo", Wanted: member, Unanimous: true, Takes: restore.UndoVariables(), Do: restore.Undo},
		{Name: "lead-again", Wanted: member, Unanimous: true, Do: restore.StartFirstMember},
		{Name: "rejoin", Wanted: member, Unanimous: true, Do: restore.Rejoin},
		{Name: "forget-restore", Wanted: member, Unanimous: true, Do: restore.CloseUndo},
		{Name: "copyable", Wanted: member, Unanimous: true, Needs: requireBackupHost, Do: restore.CheckCopyable},
		{Name: "copy", Wanted: isBackupHost, Takes: restore.CopyVariables(), Do: r.seam.Copy(chooser)},
	}, r.expireActions())
}

// expireProcedure needs all hosts, so that an open restore, and a major upgrade that can be rolled back, refuse it.
func expireProcedure() runner.Procedure {
	return runner.Procedure{
		Name: "backup-expire", Playbook: "backup-expire.yml", Scope: runner.OneCluster | runner.AllHosts,
		Steps: []runner.Step{{Role: pgbackrest.Name, Action: "expirable"}, {Role: pgbackrest.Name, Action: "expire"}},
	}
}

// requireBackupHost reports a problem if the cluster has no backup host to hold a point-in-time copy.
func requireBackupHost(v *runner.View) {
	if len(v.Group(runner.Backups)) == 0 {
		v.Problem("", "a copy is made on a host of the group backup, but cluster %s has none: add one, or use `pgbackrest "+
			"restore` by hand on another host", v.Cluster)
	}
}

// unlessStandby wraps an action so that it refuses a standby cluster.
func unlessStandby(do seam.Do) seam.Do {
	return func(ctx context.Context, t *runner.Target) error {
		if err := rest.RefuseStandby(ctx, t.Observer); err != nil {
			return err
		}
		return do(ctx, t)
	}
}

// expireActions returns the actions of backup-expire.yml.
func (r backupRole) expireActions() []runner.Action {
	takes := backupexpire.Variables(r.seam.ListRepositories)
	host := func(v *runner.View) backupexpire.Host {
		return backupexpire.Host{Repositories: r.seam.ListTargets(v), Units: r.seam.ListUnits(v)}
	}
	check := func(ctx context.Context, t *runner.Target) error { return host(t.View).Check(ctx, t) }
	expire := func(ctx context.Context, t *runner.Target) error { return host(t.View).Expire(ctx, t) }
	return []runner.Action{
		{Name: "expirable", Wanted: r.Wanted, Unanimous: true, Takes: takes, Do: check},
		{Name: "expire", Wanted: r.seam.TakesBackups, Takes: takes, Do: seam.InOrder(expire, r.seam.RenewMetrics)},
	}
}
