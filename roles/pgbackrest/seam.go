package pgbackrest

import (
	"context"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/hostcmd/backup"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/retention"
	"github.com/pgrun/pgrun/roles/internal/seam"
	"github.com/pgrun/pgrun/roles/internal/textfiles"
	"github.com/pgrun/pgrun/runner"
)

// Open returns the section as pgrun's procedures use it. Only the registry has a use for that.
func Open(r *Role) runner.Role { return opened{r} }

type opened struct{ *Role }

// Seam returns what pgrun's procedures use of the role.
func (r opened) Seam() seam.Backups {
	return seam.Backups{
		TakesBackups: r.takesBackups, ListRepositories: listRepositories, ListTargets: r.describeTargets,
		ListUnits: r.listBackupUnits, RenewMetrics: renewMetrics, Copy: r.copyAction,
	}
}

// listRepositories takes the section from the view, since the controller checks variables with a default section.
func listRepositories(v *runner.View) []string {
	return lists.Map(runner.Section[*Role](v).allRepos(v), repository.stableName)
}

func (r *Role) describeTargets(v *runner.View) (targets []retention.Repository) {
	for _, p := range r.backupTargets(v) {
		described := retention.Repository{Number: p.number, Name: p.stableName(), Title: p.String()}
		if !p.s3 {
			described.Dir = r.repoLocation(p)
		}
		targets = append(targets, described)
	}
	return targets
}

func (r *Role) listBackupUnits(v *runner.View) (units []string) {
	for _, timer := range r.backupTimers(v) {
		units = append(units, timer.unit)
	}
	return units
}

var lastBackupFailed = regexp.MustCompile(`(?m)^pgrun_backup_last_failed\S* 1$`)

// renewMetrics follows a deletion of backups, since the metrics have the times of the oldest and the newest.
//
// Bounded: the metrics take one `pgbackrest info`.
func renewMetrics(ctx context.Context, t *runner.Target) error {
	metrics, _ := t.ReadFile(ctx, textfiles.DirOf(t.View)+"/pgrun_backup.prom", modules.MaxFile)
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
