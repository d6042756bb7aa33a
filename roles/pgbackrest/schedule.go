package pgbackrest

import (
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/internal/hostcmd/backup"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const units = "/etc/systemd/system/"

// backupService is the unit for backups of all kinds. Without backup hosts every member has it,
// and it does something only on the leader.
func (r *Role) backupService(v *runner.View) string {
	l := layoutOf(v)
	text := `# Written by pgrun.
[Unit]
Description=Backup of PostgreSQL (%i)
After=network-online.target
[Service]
Type=oneshot
` + l.runsAs()
	if v.Host.In("postgres") {
		text += "ExecCondition=" + l.program(backup.Take()) + " leads\n"
	} else {
		text += onPrimary(v)
	}
	return text + `ExecStart=` + l.program(backup.Take()) + ` %i
ExecStopPost=+-` + l.program(backup.Metrics()) + ` backup
TimeoutStartSec=infinity
Nice=10
IOSchedulingClass=best-effort
IOSchedulingPriority=7
LimitCORE=0
NoNewPrivileges=yes
`
}

// backups returns the times of all kinds of backups.
func (s Schedule) backups() []string {
	return slices.DeleteFunc([]string{s.Full, s.Diff, s.Incr}, func(calendar string) bool { return calendar == "" })
}

// timer starts a unit at the times of a calendar.
func timer(what, calendar, unit string) string {
	return fmt.Sprintf("# Written by pgrun.\n[Unit]\nDescription=%s\n[Timer]\nOnCalendar=%s\nPersistent=yes\nRandomizedDelaySec=5min\nUnit=%s\n[Install]\nWantedBy=timers.target\n", what, calendar, unit)
}

// backupTimer starts a unit at the times of a calendar, or never if that is "".
type backupTimer struct{ name, what, calendar, unit string }

// timers are those of the backups, and on a backup host that of the trial.
func (r *Role) timers(v *runner.View) []backupTimer {
	l := layoutOf(v)
	list := []backupTimer{
		{"pgrun-backup-full" + l.Suffix + ".timer", "Full backup of PostgreSQL", r.Schedule.Full, l.backupUnit("full")},
		{"pgrun-backup-diff" + l.Suffix + ".timer", "Differential backup of PostgreSQL", r.Schedule.Diff, l.backupUnit("diff")},
		{"pgrun-backup-incr" + l.Suffix + ".timer", "Incremental backup of PostgreSQL", r.Schedule.Incr, l.backupUnit("incr")},
	}
	if v.Host.In(group) {
		list = append(list, backupTimer{l.trial() + ".timer", "Trial of the newest backup of PostgreSQL", r.Schedule.Trial, l.trial() + ".service"})
	}
	return list
}

// schedule returns the units that take the backups, with their timers. Database hosts lose theirs
// when a backup host takes over.
func (r *Role) schedule(v *runner.View) []modules.Module {
	fills, l := r.fills(v), layoutOf(v)
	steps := []modules.Module{
		modules.File{Path: units + l.backupUnit(""), Content: r.backupService(v), Absent: !fills, Attributes: modules.Root(0o644)},
	}
	if v.Host.In(group) {
		steps = append(steps, modules.File{Path: units + l.trial() + ".service", Content: r.trialService(v),
			Attributes: modules.Root(0o644)})
	}
	for _, t := range r.timers(v) {
		steps = append(steps, scheduled(t.name, timer(t.what, t.calendar, t.unit), t.unit, t.calendar == "" || !fills)...)
	}
	return steps
}

// scheduled has a timer run that starts a unit, or takes it away.
func scheduled(name, text, starts string, never bool) []modules.Module {
	file := modules.File{Path: units + name, Content: text, Absent: never, Attributes: modules.Root(0o644)}
	if never {
		return []modules.Module{modules.Service{Name: name, Stopped: true, Disabled: true}, file}
	}
	return []modules.Module{file, modules.Service{Name: name, Starts: starts, Restart: []string{file.Path}, RestartAtOnce: true}}
}
