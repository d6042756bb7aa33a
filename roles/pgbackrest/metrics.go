package pgbackrest

import (
	"context"
	"fmt"
	"path"

	"github.com/pgrun/pgrun/internal/hostcmd/backup"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/textfiles"
	"github.com/pgrun/pgrun/runner"
)

// missingService is the unit that scans for missing WAL. Scanning a large archive may take minutes, and the timer
// starts no second scan meanwhile. The unit's memory is limited because it may run on a database host. The scan
// ends itself at a standstill.
const missingService = `# Written by pgrun.
[Unit]
Description=Look for WAL that the repositories lack
After=network-online.target
ConditionPathIsDirectory=%s
[Service]
Type=oneshot
%sExecStart=%s
TimeoutStartSec=infinity
Nice=19
IOSchedulingClass=idle
OOMScoreAdjust=1000
MemoryMax=25%%
LimitCORE=0
NoNewPrivileges=yes
`

// missingWALDir returns the directory for the result of the last scan for missing WAL. On a monitored host, Prometheus
// collects metric files from this directory.
func missingWALDir(v *runner.View) string {
	if v.Monitored() {
		return textfiles.DirOf(v)
	}
	return layoutOf(v).Dir()
}

// gapScanSteps schedules a scan for gaps in the WAL archive, on the host that takes the backups. Only this scan detects
// WAL that a failed leader never archived, or that has disappeared from the repository's disk.
func (r *Role) gapScanSteps(v *runner.View) []modules.Module {
	unwanted, l := !r.takesBackups(v), layoutOf(v)
	const what = "Look for WAL that the repositories lack"
	name := "pgrun-missing-wal" + l.Suffix
	text := fmt.Sprintf(missingService, missingWALDir(v), l.envLines()+primaryCondition(v), l.scriptPath(backup.Missing()))
	return append([]modules.Module{
		modules.File{Path: unitDir + name + ".service", Content: text, Absent: unwanted, Attributes: modules.Root(0o644)},
	}, timerSteps(name+".timer", renderTimer(what, "hourly", name+".service"), name+".service", unwanted)...)
}

// backupMetricsStep exports metrics for backups taken before monitoring was set up. Later backups export their metrics
// themselves.
func backupMetricsStep(v *runner.View) modules.Module {
	l := layoutOf(v)
	command := modules.Command{Argv: []string{l.scriptPath(backup.Metrics()), "backup"}, Env: l.Env()}
	needed := func(ctx context.Context, r modules.Reader) (string, error) {
		monitored, err := modules.Lookup(ctx, r, textfiles.DirOf(v))
		if err != nil || monitored == nil {
			return "", err
		}
		if known, err := modules.Lookup(ctx, r, textfiles.DirOf(v)+"/pgrun_backup.prom"); err != nil || known != nil {
			return "", err
		}
		return "there are none yet", nil
	}
	return modules.Run{
		Label: modules.VerbCreate.Of("the metrics of the backups"),
		Name:  "metrics of the backups", Command: command, Needed: needed,
	}
}

const droppedUnit = "pgrun-dropped-wal"

// droppedTimer has no random delay, unlike the backup timers, because an alert depends on its result.
const droppedTimer = `# Written by pgrun.
[Unit]
Description=Note of WAL that was dropped
[Timer]
OnCalendar=minutely
AccuracySec=5s
Unit=` + droppedUnit + `.service
[Install]
WantedBy=timers.target
`

// droppedFile returns the file that records when this host last dropped WAL. The file is read by Prometheus or, without
// monitoring, by `pgrun status`.
func droppedFile(v *runner.View) string {
	if v.Monitored() {
		return textfiles.Dir + "/pgrun_dropped.prom"
	}
	return configDir + "/dropped"
}

// droppedWALSteps makes a database host record when pgBackRest drops WAL.
func (r *Role) droppedWALSteps(v *runner.View) []modules.Module {
	if !v.Host.In("postgres") {
		return nil
	}
	logs := "/var/log/pgbackrest/" + v.Cluster
	command := layoutOf(v).scriptPath(backup.Dropped()) + " " + droppedFile(v)
	service := `# Written by pgrun.
[Unit]
Description=Note of WAL that was dropped
ConditionPathIsDirectory=` + path.Dir(droppedFile(v)) + `
[Service]
Type=oneshot
ExecStart=` + command + ` ` + logs + `-archive-push-async.log ` + logs + `-push-all.log
TimeoutStartSec=1min
Nice=10
LimitCORE=0
# Each start would be a message.
LogLevelMax=notice
NoNewPrivileges=yes
`
	return append([]modules.Module{
		modules.File{Path: unitDir + droppedUnit + ".service", Content: service, Attributes: modules.Root(0o644)},
	}, timerSteps(droppedUnit+".timer", droppedTimer, droppedUnit+".service", false)...)
}
