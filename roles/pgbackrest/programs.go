package pgbackrest

import (
	"encoding/json"

	"github.com/pgrun/pgrun/internal/hostcmd/backup"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/textfiles"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// scriptPath returns the script that systemd units use to call a helper command. The path must not change: units from
// earlier releases still use it, including any that are in the middle of a backup.
func (l layout) scriptPath(v helper.Command) string { return l.Dir() + "/" + v.Name }

// backupScripts returns the steps that write the scripts for the systemd timers. The scripts call the pgrun binary, so
// install the binary first.
func (r *Role) backupScripts(v *runner.View, facts runner.Facts) (files []modules.Module) {
	l := layoutOf(v)
	add := func(of helper.Command, args ...string) {
		text := program.Script(of, append(args, `"$@"`)...)
		files = append(files, modules.File{Path: l.scriptPath(of), Content: text, Attributes: modules.Root(0o755)})
	}
	if v.Host.In("postgres") {
		add(backup.Dropped())
	}
	if !r.takesBackups(v) {
		return files
	}
	settings := l.Dir() + "/backups.json"
	text, _ := json.MarshalIndent(r.backupSettings(v, facts), "", "  ") // cannot fail: only strings and numbers
	files = append(files, modules.File{Path: settings, Content: string(text) + "\n", Attributes: modules.Root(0o644)})
	add(backup.Take(), settings)
	add(backup.Metrics(), settings)
	add(backup.Missing(), settings)
	if v.Host.In(group) {
		add(backup.Try(), settings)
	}
	return files
}

func (r *Role) backupSettings(v *runner.View, facts runner.Facts) backup.Settings {
	l, major := layoutOf(v), runner.Section[*cluster.Role](v).PostgresVersion
	s := backup.Settings{
		Stanza: v.Cluster, User: l.User(), Repositories: map[int]string{},
		Standby: r.runsTLSServer(v) && rest.Undelayed(v) > 1 && r.Options.sections().Find("backup", "backup-standby") != "n",
		Socket:  hostInfoOf(v.Host).Socket, Port: hostInfoOf(v.Host).Port,
		Metrics: textfiles.DirOf(v), Missing: missingWALDir(v), IsAlone: v.Size(group) < 2,
		Expiry: r.describeExpiry(),
		Trial: backup.Trial{
			Scheduled: r.Schedule.Trial != "", Unit: l.restoreTestName(), Folder: r.restoreTestDir(), Report: r.reportPath(),
			Config: l.restoreTestConfig(), GetWAL: l.getWALPath(), Major: major, Bin: (&postgres.Role{}).Paths(major, "").Bin,
		},
	}
	if v.Host.In(group) {
		s.Trial.Processes = r.chooseProcesses("restore", countRestoreProcesses(v.Host, facts.CPUs))
	}
	for _, p := range r.backupTargets(v) {
		s.Repositories[p.number] = p.stableName()
	}
	if len(r.Schedule.backupCalendars()) > 0 {
		s.CatchUp = l.backupUnit("incr")
	}
	return s
}

// BundleNeeds returns the optional packages of the server on a backup host.
func (*Role) BundleNeeds(v *runner.View) modules.PackageNeeds {
	return modules.PackageNeeds{Optional: aptPackages(v).Optional}
}
