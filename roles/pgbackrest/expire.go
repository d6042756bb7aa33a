package pgbackrest

import (
	"context"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/hostcmd/backup"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/procedure/backupexpire"
	"github.com/pgrun/pgrun/roles/pgmonitor"
	"github.com/pgrun/pgrun/runner"
)

// expireProcedure needs all hosts, so that an open restore, and a major upgrade that can be rolled back, refuse it.
func expireProcedure() runner.Procedure {
	return runner.Procedure{
		Name: "backup-expire", Playbook: "backup-expire.yml", Scope: runner.OneCluster | runner.AllHosts,
		Steps: []runner.Step{{Role: Name, Action: "expirable"}, {Role: Name, Action: "expire"}},
	}
}

// expireActions returns the actions of backup-expire.yml.
func (r *Role) expireActions() []runner.Action {
	takes := backupexpire.Variables(func(v *runner.View) (names []string) {
		// The controller takes variables from a role with default settings, so r is not the host's section.
		for _, p := range runner.Section[*Role](v).allRepos(v) {
			names = append(names, p.stableName())
		}
		return names
	})
	check := func(ctx context.Context, t *runner.Target) error { return r.expireHost(t.View).Check(ctx, t) }
	return []runner.Action{
		{Name: "expirable", Wanted: r.Wanted, Unanimous: true, Takes: takes, Do: check},
		{Name: "expire", Wanted: r.takesBackups, Takes: takes, Do: r.expireBackups},
	}
}

// expireHost describes this host to the expire package.
func (r *Role) expireHost(v *runner.View) (h backupexpire.Host) {
	for _, p := range r.backupTargets(v) {
		described := backupexpire.Repository{Number: p.number, Name: p.stableName(), Title: p.String()}
		if !p.s3 {
			described.Dir = r.repoLocation(p)
		}
		h.Repositories = append(h.Repositories, described)
	}
	for _, timer := range r.backupTimers(v) {
		h.Units = append(h.Units, timer.unit)
	}
	return h
}

var lastBackupFailed = regexp.MustCompile(`(?m)^pgrun_backup_last_failed\S* 1$`)

// expireBackups deletes backups, and renews the metrics, which have the times of the oldest and the newest.
//
// Bounded: the metrics take one `pgbackrest info`.
func (r *Role) expireBackups(ctx context.Context, t *runner.Target) error {
	if err := r.expireHost(t.View).Expire(ctx, t); err != nil {
		return err
	}
	metrics, _ := t.ReadFile(ctx, pgmonitor.TextFilesOf(t.View)+"/pgrun_backup.prom", modules.MaxFile)
	if len(metrics) == 0 { // the host is not monitored, or has taken no backup
		return nil
	}
	l := layoutOf(t.View)
	renew := modules.Command{Argv: []string{l.scriptPath(backup.Metrics()), "backup"}, Env: l.Env()}
	if lastBackupFailed.Match(metrics) {
		renew.Env = append(renew.Env, "SERVICE_RESULT=exit-code")
	}
	return t.Ensure(ctx, modules.Always("metrics of the backups", modules.Change{
		Label:   modules.VerbWait.Of("for the metrics of the backups").Internal(),
		Summary: "renewed", Waits: true, // no change of the cluster
		Apply: func(ctx context.Context, h modules.Host) error {
			_, err := h.Exec(ctx, renew)
			return err
		},
	}))
}
