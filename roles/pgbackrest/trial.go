package pgbackrest

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/backup"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/locales"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/pgbackrest/internal/status"
	"github.com/pgrun/pgrun/runner"
)

// trialDeadline is for the restore and the check of a big database.
const trialDeadline = 24 * time.Hour

// confined returns the systemd settings for a unit that runs PostgreSQL on restored data. The unit
// gets one processor and idle I/O priority.
//
// The data may have programs of the cluster's superuser, so the unit cannot change backups or WAL.
// It has its own locks and writes no log files, because a backup would follow a link planted among
// them. It runs in another group, so the kernel denies it access to the processes of backups, and
// to their files through /proc. It cannot leave its mounts by a new namespace, or by asking systemd.
func (r *Role) confined(l layout) string {
	return `User=` + l.User() + `
Group=nogroup
SupplementaryGroups=` + l.User() + `
` + l.environment() + `Environment=PGBACKREST_LOCK_PATH=/tmp/locks PGBACKREST_LOG_LEVEL_FILE=off
ProtectSystem=strict
ProtectHome=read-only
PrivateTmp=yes
RestrictNamespaces=yes
InaccessiblePaths=-/run/dbus -/run/user
ReadWritePaths=-` + r.Folder + `
ReadOnlyPaths=-` + r.Folder + `/backup -` + r.archiveFolder() + `
Nice=19
CPUQuota=100%
IOSchedulingClass=idle
LimitCORE=0
NoNewPrivileges=yes
`
}

func (r *Role) trialService(v *runner.View) string {
	l := layoutOf(v)
	return `# Written by pgrun.
[Unit]
Description=Trial of the newest backup of PostgreSQL
[Service]
Type=oneshot
` + onPrimary(v) + `ExecStart=` + l.program(backup.Try()) + `
ExecStopPost=+-` + l.program(backup.Metrics()) + ` trial
TimeoutStartSec=24h
` + r.confined(l)
}

// trialFolder is where backups are tried: on the disk of the repository, which is the big one.
func (r *Role) trialFolder() string { return r.Folder + "/trial" }

func (r *Role) reportPath() string { return r.Folder + "/trial.json" }

// trialConfiguration has the same repository, and a folder of its own for the data.
func (r *Role) trialConfiguration(v *runner.View, s size) string {
	f := &file{}
	f.WriteString(written)
	r.global(f, v, s, layoutOf(v).locks())
	for _, p := range r.repositories(v) {
		r.describe(f, v, p)
	}
	f.section(v.Cluster)
	f.set("pg1-path", r.trialFolder()+"/data")
	return f.String()
}

// try is the action try: it restores the newest backup to a folder of its own, starts it and
// checks it. A timer does the same.
func (r *Role) try(ctx context.Context, t *runner.Target) error {
	trial := layoutOf(t.View).trial()
	if err := t.Ensure(ctx, modules.Always("trial of the newest backup", modules.Change{Summary: "restored, started and checked", Deadline: trialDeadline, Apply: func(ctx context.Context, h modules.Host) error {
		return modules.Hint(h.Job(ctx, trial+".service", "start"), "see `journalctl -u %s` on %s", trial, t.Host.Name)
	}})); err != nil || t.Check {
		return err
	}
	last, err := status.LastTrial(ctx, t, r.reportPath())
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
		newest += " (the leader could not archive its last WAL before)"
	}
	rows := fmt.Sprint(last.Rows)
	if last.Before != nil {
		rows += fmt.Sprintf(" (%+d since the trial before)", last.Rows-*last.Before)
	}
	t.Report(fmt.Sprintf("the backup %s is good: restored in %s; last transaction: %s; tables: %d; rows: %s",
		last.Label, time.Duration(last.Seconds)*time.Second, newest, last.Tables, rows), 0)
	if len(last.Shrunk) > 0 {
		t.Warn("tables have lost more than half of their rows since the trial before: %s. If that is a mistake, restore-copy.yml brings them back", strings.Join(last.Shrunk, ", "))
	}
	return nil
}

type act = func(context.Context, *runner.Target) error

func isBackupHost(v *runner.View) bool { return v.Host.In(group) }

// withLocales first gives a backup host the cluster's locales: its trials and copies open every database.
func withLocales(do act) act {
	return func(ctx context.Context, t *runner.Target) error {
		members := t.Group("postgres")
		if !isBackupHost(t.View) || len(members) == 0 || t.Given["end"] != "" {
			return do(ctx, t)
		}
		var wanted locales.Wanted
		for _, p := range members {
			told, _ := rest.PublishedBy(p)
			wanted.Named = append(wanted.Named, strings.Fields(told.Locales)...)
		}
		wanted.Used, _ = rest.UsedLocales(ctx, t, members)
		if err := wanted.Ensure(ctx, t); err != nil {
			t.Warn("a trial or copy of a backup may fail here, since a locale was not generated: %v", err)
		}
		return do(ctx, t)
	}
}
