package pgbackrest

import (
	"github.com/pgrun/pgrun/roles/internal/procedure/clone"
	"github.com/pgrun/pgrun/roles/internal/procedure/restore"
	"github.com/pgrun/pgrun/roles/internal/procedure/restore/restorestate"
	"github.com/pgrun/pgrun/runner"
)

// Procedures returns the restore, the deletion of backups, the point-in-time copy and the pgBackRest upgrade. Clusters
// that share a machine are upgraded together, since a machine has only one pgBackRest version.
func (*Role) Procedures() []runner.Procedure {
	return []runner.Procedure{restorestate.Procedure(), clone.Procedure(), expireProcedure(), {
		Name: "restore-copy", Playbook: "restore-copy.yml", Scope: runner.OneCluster | runner.AllHosts,
		Steps: []runner.Step{{Role: Name, Action: "copy"}},
	}, {
		Name: "upgrade of pgBackRest", Playbook: "rolling-upgrade.yml", Scope: runner.SharedMachines,
		Steps: []runner.Step{{Role: Name, Action: "download"}},
	}}
}

// restoreActions returns the actions of restore.yml in order, followed by those of restore-undo.yml,
// restore-copy.yml and backup-expire.yml.
func (r *Role) restoreActions() []runner.Action {
	member := func(v *runner.View) bool { return v.Host.In("postgres") && r.Wanted(v) }
	return append([]runner.Action{
		{Name: "archive-stopped", Wanted: member, Do: restore.ArchiveStopped},
		{Name: "restorable", Wanted: member, Unanimous: true, Takes: restore.Variables(),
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
		{Name: "copy", Wanted: isBackupHost, Takes: restore.CopyVariables(), Do: withLocales(r.runCopy)},
	}, r.expireActions()...)
}
