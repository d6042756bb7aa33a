package pgbackrest

import (
	"encoding/json"

	"github.com/pgrun/pgrun/internal/hostcmd/backup"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/pgmonitor"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// program is the file by which units call a verb. Units of earlier releases name the same path, and so does
// a backup that began under one.
func (l layout) program(v helper.Command) string { return l.Dir() + "/" + v.Name }

// backupPrograms are those that the timers run. They must come after program.Install.
func (r *Role) backupPrograms(v *runner.View) (files []modules.Module) {
	l := layoutOf(v)
	add := func(of helper.Command, args ...string) {
		text := program.Script(of, append(args, `"$@"`)...)
		files = append(files, modules.File{Path: l.program(of), Content: text, Attributes: modules.Root(0o755)})
	}
	if v.Host.In("postgres") {
		add(backup.Dropped())
	}
	if !r.fills(v) {
		return files
	}
	settings := l.Dir() + "/backups.json"
	text, _ := json.MarshalIndent(r.backupSettings(v), "", "  ") // it has only texts and numbers
	files = append(files, modules.File{Path: settings, Content: string(text) + "\n", Attributes: modules.Root(0o644)})
	add(backup.Take(), settings)
	add(backup.Metrics(), settings)
	add(backup.Missing(), settings)
	if v.Host.In(group) {
		add(backup.Try(), settings)
	}
	return files
}

func (r *Role) backupSettings(v *runner.View) backup.Settings {
	l, major := layoutOf(v), runner.Section[*cluster.Role](v).PostgresVersion
	s := backup.Settings{
		Stanza: v.Cluster, User: l.User(), Repositories: map[int]string{},
		Standby: r.answers(v) && rest.Undelayed(v) > 1,
		Socket:  told(v.Host).Socket, Port: told(v.Host).Port,
		Metrics: pgmonitor.TextFilesOf(v), Missing: missingFolder(v),
		Trial: backup.Trial{
			Scheduled: r.Schedule.Trial != "", Unit: l.trial(), Folder: r.trialFolder(), Report: r.reportPath(),
			Config: l.trialConfig(), GetWAL: l.getPath(), Major: major, Bin: (&postgres.Role{}).Paths(major, "").Bin,
		},
	}
	for _, p := range r.filled(v) {
		s.Repositories[p.number] = p.name()
	}
	if len(r.Schedule.backups()) > 0 {
		s.CatchUp = l.backupUnit("incr")
	}
	return s
}
