package pgbackrest

import (
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/internal/hostcmd/backup"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/status/backupstatus"
	"github.com/pgrun/pgrun/runner"
)

const unitDir = "/etc/systemd/system/"

// backupService returns the template unit for all backup types. In a cluster without backup hosts, the unit is
// installed on every member but runs only on the leader.
func (r *Role) backupService(v *runner.View) string {
	l := layoutOf(v)
	text := `# Written by pgrun.
[Unit]
Description=Backup of PostgreSQL (%i)
After=network-online.target
[Service]
Type=oneshot
` + l.userLines()
	if v.Host.In("postgres") {
		text += "ExecCondition=" + l.scriptPath(backup.Take()) + " leads\n"
	} else {
		text += primaryCondition(v)
	}
	return text + `ExecStart=` + l.scriptPath(backup.Take()) + ` %i
ExecStopPost=+-` + l.scriptPath(backup.Metrics()) + ` backup
RuntimeDirectory=` + backupstatus.RuntimeDir(l.backupUnit("%i")) + `
TimeoutStartSec=infinity
Nice=10
IOSchedulingClass=best-effort
IOSchedulingPriority=7
LimitCORE=0
NoNewPrivileges=yes
`
}

// backupCalendars returns the schedules of all enabled backup types.
func (s Schedule) backupCalendars() []string {
	return slices.DeleteFunc([]string{s.Full, s.Diff, s.Incr}, func(calendar string) bool { return calendar == "" })
}

// renderTimer returns a timer that starts unit on a calendar schedule.
func renderTimer(what, calendar, unit string) string {
	return fmt.Sprintf("# Written by pgrun.\n[Unit]\nDescription=%s\n[Timer]\nOnCalendar=%s\nPersistent=yes\nRandomizedDelaySec=5min\nUnit=%s\n[Install]\nWantedBy=timers.target\n", what, calendar, unit)
}

// backupTimer starts a unit on a calendar schedule, or never if calendar is "".
type backupTimer struct{ name, what, calendar, unit string }

// backupTimers returns the timers of the backups and, on a backup host, of the restore test.
func (r *Role) backupTimers(v *runner.View) []backupTimer {
	l := layoutOf(v)
	list := []backupTimer{
		{"pgrun-backup-full" + l.Suffix + ".timer", "Full backup of PostgreSQL", r.Schedule.Full, l.backupUnit("full")},
		{"pgrun-backup-diff" + l.Suffix + ".timer", "Differential backup of PostgreSQL", r.Schedule.Diff, l.backupUnit("diff")},
		{"pgrun-backup-incr" + l.Suffix + ".timer", "Incremental backup of PostgreSQL", r.Schedule.Incr, l.backupUnit("incr")},
	}
	if v.Host.In(group) {
		list = append(list, backupTimer{l.restoreTestName() + ".timer", "Trial of the newest backup of PostgreSQL",
			r.Schedule.Trial, l.restoreTestName() + ".service"})
	}
	return list
}

// scheduleSteps installs the backup units and their timers. It removes them from database hosts when a backup host
// takes over.
func (r *Role) scheduleSteps(v *runner.View) []modules.Module {
	takesBackups, l := r.takesBackups(v), layoutOf(v)
	steps := []modules.Module{
		modules.File{Path: unitDir + l.backupUnit(""), Content: r.backupService(v), Absent: !takesBackups,
			Attributes: modules.Root(0o644)},
	}
	if v.Host.In(group) {
		steps = append(steps, modules.File{Path: unitDir + l.restoreTestName() + ".service", Content: r.restoreTestService(v),
			Attributes: modules.Root(0o644)})
	}
	for _, t := range r.backupTimers(v) {
		steps = append(steps, timerSteps(t.name, renderTimer(t.what, t.calendar, t.unit), t.unit, t.calendar == "" ||
			!takesBackups)...)
	}
	return steps
}

// timerSteps installs and starts a timer. If the last argument is true, it removes the timer instead.
func timerSteps(name, text, starts string, never bool) []modules.Module {
	file := modules.File{Path: unitDir + name, Content: text, Absent: never, Attributes: modules.Root(0o644)}
	if never {
		return []modules.Module{modules.Service{Name: name, Stopped: true, Disabled: true}, file}
	}
	return []modules.Module{file, modules.Service{Name: name, Starts: starts, Restart: []string{file.Path}, RestartAtOnce: true}}
}
