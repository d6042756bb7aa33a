package pgbackrest

import (
	"context"
	"fmt"
	"path"

	"github.com/pgrun/pgrun/internal/hostcmd/backup"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pgmonitor"
	"github.com/pgrun/pgrun/runner"
)

// missingService may take minutes for a big archive. Its timer starts no second one meanwhile. It may
// run beside the database, which must not pay for its memory.
const missingService = `# Written by pgrun.
[Unit]
Description=Look for WAL that the repositories lack
After=network-online.target
ConditionPathIsDirectory=%s
[Service]
Type=oneshot
%sExecStart=%s
TimeoutStartSec=30min
Nice=19
IOSchedulingClass=idle
OOMScoreAdjust=1000
MemoryMax=25%%
LimitCORE=0
NoNewPrivileges=yes
`

// missingFolder has what the last look found: for Prometheus, where it collects metrics.
func missingFolder(v *runner.View) string {
	if v.Monitored() {
		return pgmonitor.TextFilesOf(v)
	}
	return layoutOf(v).Dir()
}

// watchArchive has the host that takes the backups look for holes in the archive. A leader that is
// lost with WAL, or a disk that loses files, tells nobody.
func (r *Role) watchArchive(v *runner.View) []modules.Module {
	unwanted, l := !r.fills(v), layoutOf(v)
	const what = "Look for WAL that the repositories lack"
	name := "pgrun-missing-wal" + l.Suffix
	text := fmt.Sprintf(missingService, missingFolder(v), l.environment()+onPrimary(v), l.program(backup.Missing()))
	return append([]modules.Module{
		modules.File{Path: units + name + ".service", Content: text, Absent: unwanted, Attributes: modules.Root(0o644)},
	}, scheduled(name+".timer", timer(what, "hourly", name+".service"), name+".service", unwanted)...)
}

// metrics tells Prometheus of the backups that there were before it came. Later ones do so
// themselves.
func metrics(v *runner.View) modules.Module {
	l := layoutOf(v)
	tell := modules.Command{Argv: []string{l.program(backup.Metrics()), "backup"}, Env: l.Env()}
	needed := func(ctx context.Context, r modules.Reader) (string, error) {
		monitored, err := modules.Lookup(ctx, r, pgmonitor.TextFilesOf(v))
		if err != nil || monitored == nil {
			return "", err
		}
		if known, err := modules.Lookup(ctx, r, pgmonitor.TextFilesOf(v)+"/pgrun_backup.prom"); err != nil || known != nil {
			return "", err
		}
		return "there are none yet", nil
	}
	return modules.Run{Name: "metrics of the backups", Command: tell, Needed: needed}
}

const dropped = "pgrun-dropped-wal"

// droppedTimer has no delay as those of backups have: an alert waits for the note.
const droppedTimer = `# Written by pgrun.
[Unit]
Description=Note of WAL that was dropped
[Timer]
OnCalendar=minutely
AccuracySec=5s
Unit=` + dropped + `.service
[Install]
WantedBy=timers.target
`

// droppedFile has the time when this host last dropped WAL: for Prometheus, or for `pgrun status`
// where nobody collects metrics.
func droppedFile(v *runner.View) string {
	if v.Monitored() {
		return pgmonitor.TextFiles + "/pgrun_dropped.prom"
	}
	return configDir + "/dropped"
}

// watchQueue has a database host note when pgBackRest drops WAL.
func (r *Role) watchQueue(v *runner.View) []modules.Module {
	if !v.Host.In("postgres") {
		return nil
	}
	logs := "/var/log/pgbackrest/" + v.Cluster
	tell := layoutOf(v).program(backup.Dropped()) + " " + droppedFile(v)
	service := `# Written by pgrun.
[Unit]
Description=Note of WAL that was dropped
ConditionPathIsDirectory=` + path.Dir(droppedFile(v)) + `
[Service]
Type=oneshot
ExecStart=` + tell + ` ` + logs + `-archive-push-async.log ` + logs + `-push-all.log
TimeoutStartSec=1min
Nice=10
LimitCORE=0
# Each start would be a message.
LogLevelMax=notice
NoNewPrivileges=yes
`
	return append([]modules.Module{
		modules.File{Path: units + dropped + ".service", Content: service, Attributes: modules.Root(0o644)},
	}, scheduled(dropped+".timer", droppedTimer, dropped+".service", false)...)
}
