package restorestate

import (
	"context"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/etcd/journalkey"
	"github.com/pgrun/pgrun/runner"
)

// The name of the procedure, the role that implements its actions, and the steps that write its state.
const (
	name, role                           = "restore", "pgbackrest"
	prepared, halted, replaced, followed = "prepare", "halt", "restore", "finish"
)

// Procedure describes a restore. The last actions of its playbook are those of site.yml, so they are not listed as
// steps.
func Procedure() runner.Procedure {
	return runner.Procedure{
		Name: name, Playbook: "restore.yml", UndoPlaybook: "restore-undo.yml",
		Scope: runner.OneCluster | runner.AllHosts, Occupies: "postgres", Stuck: adviseOrphaned,
		Steps: []runner.Step{
			{Role: role, Action: "archive-stopped"}, {Role: role, Action: "restorable"},
			{Role: role, Action: prepared}, {Role: role, Action: "check-restored"},
			{Role: role, Action: halted}, {Role: role, Action: "end-recovery"},
			{Role: role, Action: replaced, NoReturn: true}, {Role: role, Action: "follow"},
			{Role: role, Action: followed, Whole: true},
		},
		Undo: []runner.Step{
			{Role: role, Action: "undo"}, {Role: role, Action: "lead-again"},
			{Role: role, Action: "rejoin"}, {Role: role, Action: "forget-restore"},
		},
		Allows: []runner.Step{
			// For when another member has taken over, Patroni is paused, or a member cannot follow the leader.
			{Role: "pgbouncer", Action: platform.ActionRelease}, {Role: "patroni", Action: "switchover"},
			{Role: "patroni", Action: "resume"}, {Role: "patroni", Action: "reinit"}, {Role: "patroni", Action: "slots"},
			// For when the archive has a gap, or the operator is looking for a better recovery target.
			{Role: role, Action: "backup"}, {Role: role, Action: "try"},
			{Role: role, Action: "copyable"}, {Role: role, Action: "copy"},
			// For when a new backup host cannot get the members' version of pgBackRest.
			{Role: "apt_repo", Action: "read-bundle"}, {Role: "apt_repo", Action: "ready"},
			{Role: role, Action: "ready"}, {Role: role, Action: "download"}, {Role: role, Action: "upgrade"},
			// For when an etcd member is lost (remove-node.yml -t etcd).
			{Role: "etcd", Action: "removable"}, {Role: "etcd", Action: "remove"}, {Role: "etcd", Action: "leave"},
			{Role: "patroni", Action: platform.ActionCheckName},
			{Role: "patroni", Action: "check-removal"}, {Role: "patroni", Action: "reread-etcd"},
		},
	}
}

// adviseOrphaned returns advice for a restore whose host is gone. In that case a rollback is allowed even after the
// data was replaced.
func adviseOrphaned(v *runner.View, j runner.Journal) *advice.Problem {
	p, _ := planOf(&j, nil) // the steps report unreadable state
	if p == nil || !p.Orphaned(v) {
		return nil
	}
	return runner.Refusing("the restoring host %s is no longer in the inventory", p.Host).Because("%s", j.What).
		Next("if the leader has the restored data, run restore.yml again with the same variables").
		Next("or, to roll back to the old data, run `pgrun restore-undo.yml`")
}

// Refuse refuses a run while a restore is unfinished.
func Refuse(ctx context.Context, send api.Sender, v *runner.View) error {
	j, err := journalkey.Read(ctx, api.Of(v, send), v)
	return refuseIfRestoring(v, j, err)
}

// Look is like Refuse, for read-only runs. It also works while etcd has no quorum, and times out quickly if etcd does
// not respond.
func Look(ctx context.Context, send api.Sender, v *runner.View) error {
	j, err := journalkey.Glance(ctx, api.Of(v, send), v)
	return refuseIfRestoring(v, j, err)
}

func refuseIfRestoring(v *runner.View, j *runner.Journal, err error) error {
	if err != nil {
		return err
	}
	if j == nil || j.Procedure != name {
		return nil
	}
	if refusal := Procedure().Refusal(v, *j); refusal != nil {
		return refusal
	}
	return nil
}
