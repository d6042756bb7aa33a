package pgbackrest

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/backup"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/job"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/locales"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/status/backupstatus"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/runner"
)

// renderJobSettings returns the systemd settings of a unit that restores into a directory. It needs no timeouts, since
// its commands end at a standstill. Only the command gets the signal to stop, or it would take its programs' end for a
// fault of the backup.
func renderJobSettings(unit, dir string) string {
	return `ExecStopPost=-` + program.Line(backup.Clean(), dir) + `
RuntimeDirectory=` + backupstatus.RuntimeDir(unit) + `
KillMode=mixed
TimeoutStartSec=infinity
TimeoutStopSec=infinity
`
}

// quoteEnd returns the last lines of a job's log. Of systemd's own, it keeps the one about a signal.
func quoteEnd(end job.End) string {
	lines := slices.DeleteFunc(slices.Clone(end.Log), func(line string) bool {
		return strings.HasPrefix(line, "+ ") || strings.Contains(line, end.Unit.Name) && !strings.Contains(line, "killed")
	})
	return cmp.Or(quote.LastLines(strings.Join(lines, "\n"), 20), "it was stopped")
}

// restoredDataSandbox returns systemd settings that confine a PostgreSQL server running on restored data. The data may
// contain code written by the cluster's superuser, so the server must not be able to change backups or WAL.
func (r *Role) restoredDataSandbox(l layout) string {
	// The unit has its own locks and writes no pgBackRest logs, because a backup would follow a symlink planted in a
	// shared lock or log directory. The different group keeps the unit from accessing backup processes and their files
	// through /proc. The unit cannot escape its mounts through a new namespace or through systemd.
	return `User=` + l.User() + `
Group=nogroup
SupplementaryGroups=` + l.User() + `
` + l.envLines() + `Environment=PGBACKREST_LOCK_PATH=/tmp/locks PGBACKREST_LOG_LEVEL_FILE=off
ProtectSystem=strict
ProtectHome=read-only
PrivateTmp=yes
RestrictNamespaces=yes
InaccessiblePaths=-/run/dbus -/run/user
ReadWritePaths=-` + r.Folder + `
ReadOnlyPaths=-` + r.Folder + `/backup -` + r.archiveDir() + `
Nice=19
CPUWeight=10
IOSchedulingClass=idle
LimitCORE=0
NoNewPrivileges=yes
`
}

func (r *Role) restoreTestService(v *runner.View) string {
	l := layoutOf(v)
	return `# Written by pgrun.
[Unit]
Description=Trial of the newest backup of PostgreSQL
[Service]
Type=oneshot
` + primaryCondition(v) + `ExecStart=` + l.scriptPath(backup.Try()) + `
ExecStopPost=+-` + l.scriptPath(backup.Metrics()) + ` trial
` + renderJobSettings(l.restoreTestName(), r.restoreTestDir()) + r.restoredDataSandbox(l)
}

// restoreTestDir returns the restore test's directory. It is on the repository's disk, where there is the most room.
func (r *Role) restoreTestDir() string { return r.Folder + "/trial" }

func (r *Role) reportPath() string { return r.Folder + "/trial.json" }

// renderRestoreTestConfig returns a configuration with the same repositories but a separate data directory.
func (r *Role) renderRestoreTestConfig(v *runner.View, s sizing) string {
	f := &configFile{}
	f.WriteString(fileHeader)
	r.writeGlobal(f, v, s, layoutOf(v).lockPath())
	for _, p := range r.allRepos(v) {
		r.writeRepo(f, v, p)
	}
	r.writeProcesses(f, v, s.cpus)
	f.startSection(v.Cluster)
	f.setOption("pg1-path", r.restoreTestDir()+"/data")
	return f.String()
}

// runRestoreTest implements the "try" action. It restores the newest backup to a separate directory, starts PostgreSQL
// there and checks the data. A timer runs the same test on a schedule.
func (r *Role) runRestoreTest(ctx context.Context, t *runner.Target) error {
	j := r.newRestoreTestJob(t.View)
	if err := startJob(ctx, t, "restore test of the newest backup", j); err != nil {
		return err
	}
	if t.Check {
		return nil
	}
	if err := j.Follow(ctx, t); err != nil {
		return err
	}
	return r.reportRestoreTest(ctx, t)
}

func (r *Role) newRestoreTestJob(v *runner.View) *job.Job {
	name := layoutOf(v).restoreTestName()
	outcome := func(ctx context.Context, reader modules.Reader, end job.End) error {
		if why := backupstatus.ExplainUnfinished(ctx, reader, r.reportPath()); why != "" {
			return modules.Hint(fmt.Errorf("the restore test did not finish, which says nothing about the backup: %s", why),
				"the same command starts it again; %s", journald.More(v.Host.Name, name))
		}
		if end.Unit.ActiveState != "failed" {
			return nil
		}
		return cmp.Or(backupstatus.ExplainRejected(ctx, reader, r.reportPath(), end.Unit),
			modules.Hint(fmt.Errorf("the restore test failed: %s", quoteEnd(end)), "%s", journald.NoCure(v.Host.Name, name)))
	}
	return &job.Job{
		Unit: name + ".service", Name: "the backup is restored and checked", What: "the restore test",
		Advice: adviseOnJob(v, name), Gauge: backupstatus.GaugeOf(name), Outcome: outcome,
	}
}

func (r *Role) reportRestoreTest(ctx context.Context, t *runner.Target) error {
	last, err := backupstatus.LastTrial(ctx, t, r.reportPath())
	if err != nil {
		return err
	}
	newest := "none since it was taken"
	if last.Newest > 0 {
		newest = time.Unix(last.Newest, 0).UTC().Format(time.RFC3339)
	}
	if last.Age != nil && *last.Age > 0 {
		newest += fmt.Sprintf("; age of the newest data: %s", time.Duration(*last.Age)*time.Second)
	}
	if last.Behind > 0 {
		newest += " (the leader could not archive its latest WAL before the test)"
	}
	rows := fmt.Sprint(last.Rows)
	if last.Before != nil {
		rows += fmt.Sprintf(" (%+d since the previous restore test)", last.Rows-*last.Before)
	}
	t.ReportValues(fmt.Sprintf("the backup %s is good: restored in %s; last transaction: %s; tables: %d; rows: %s",
		last.Label, time.Duration(last.Seconds)*time.Second, newest, last.Tables, rows), 0, runner.Values{
		Fields: values.Fields{"backup_label": last.Label, "last_transaction": values.FormatTime(time.Unix(last.Newest, 0))},
		Figures: values.Figures{
			"restore_ms": 1000 * last.Seconds, "tables": last.Tables, "rows": last.Rows,
		},
	})
	if len(last.Shrunk) > 0 {
		t.Warn("tables have lost more than half of their rows since the previous restore test: %s. If the rows were "+
			"deleted by mistake, recover them with restore-copy.yml", strings.Join(last.Shrunk, ", "))
	}
	return nil
}

type actionFunc = func(context.Context, *runner.Target) error

func isBackupHost(v *runner.View) bool { return v.Host.In(group) }

// withLocales wraps an action so that a backup host first generates the cluster's locales. Restore tests and copies
// need the locales, because they open every database.
func withLocales(do actionFunc) actionFunc {
	return func(ctx context.Context, t *runner.Target) error {
		members := t.Group("postgres")
		if !isBackupHost(t.View) || len(members) == 0 || parseRequest(t.Given).EndsCopy {
			return do(ctx, t)
		}
		var wanted locales.Wanted
		for _, p := range members {
			published, _ := rest.PublishedBy(p)
			wanted.Named = append(wanted.Named, strings.Fields(published.Locales)...)
		}
		wanted.Used, _ = rest.UsedLocales(ctx, t, members)
		if err := wanted.Ensure(ctx, t); err != nil {
			t.Warn("a restore test or copy of a backup may fail here, since a locale was not generated: %v", err)
		}
		return do(ctx, t)
	}
}
