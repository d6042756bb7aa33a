package pgbackrest

import (
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/runner"
)

// layout names the files and units that a host has for backups. A guest has its own.
type layout struct{ repo.Client }

func layoutOf(v *runner.View) layout { return layout{repo.Of(v)} }

// getPath is the program by which a trial reads the archive.
func (l layout) getPath() string { return l.Dir() + "/get-wal" }

func (l layout) trialConfig() string { return l.Dir() + "/trial.conf" }

// s3Authority has the authority of the storage's certificate.
func (l layout) s3Authority() string { return l.Dir() + "/s3.crt" }

// triedPath has the digest of the configuration with which WAL last arrived.
func (l layout) triedPath() string { return l.Dir() + "/tried" }

// spool is pgBackRest's own default, unless the host is a guest.
func (l layout) spool() string { return "/var/spool/pgbackrest" + l.Suffix }

// locks is below a folder that only pgBackRest's user can write to, and that is there after a
// boot. Anybody could take pgBackRest's own default in /tmp.
func (l layout) locks() string {
	if l.Suffix == "" {
		return lockDir
	}
	return l.spool() + "/lock"
}

// unit answers other hosts.
func (l layout) unit() string { return "pgbackrest" + l.Suffix + ".service" }

// backupUnit takes a backup. Timers start it, and so does pgrun: a backup goes on when a run ends.
func (l layout) backupUnit(kind string) string {
	return "pgrun-backup" + l.Suffix + "@" + kind + ".service"
}

// copyUnit runs the copy of the cluster at an earlier moment.
func (l layout) copyUnit() string { return "pgrun-copy" + l.Suffix + ".service" }

// trial is the name of the units that try out the newest backup.
func (l layout) trial() string { return "pgrun-backup-trial" + l.Suffix }

// runsAs returns the lines with which a unit runs as pgBackRest's user.
func (l layout) runsAs() string {
	return "User=" + l.User() + "\nGroup=" + l.User() + "\n" + l.environment()
}

// environment returns the lines with which a unit finds the configuration.
func (l layout) environment() (lines string) {
	for _, variable := range l.Env() {
		lines += "Environment=" + variable + "\n"
	}
	return lines
}

// owned is for folders that pgBackRest writes to.
func (l layout) owned() modules.Attributes {
	return modules.Attributes{Owner: l.User(), Group: l.User(), Mode: 0o750}
}

// account makes for a guest what the package makes for other hosts.
func (l layout) account() []modules.Module {
	if l.Suffix == "" {
		return nil
	}
	return []modules.Module{
		// postgres is the owner's user, and can write to /etc/postgresql. This unit would run a program
		// that is named there as any user, also as the guest's. An empty file masks it.
		modules.File{Path: units + "postgresql@.service", Attributes: modules.Root(0o644)},
		modules.User{Name: l.User(), System: true, Home: l.spool(), Shell: "/usr/sbin/nologin"},
		modules.Directory{Path: l.spool(), Attributes: l.owned()},
	}
}

// dropIn takes out the package's wait for the start, which takes three seconds.
func (l layout) dropIn() string {
	text := "# Written by pgrun.\n[Service]\nExecStartPost=\nLimitCORE=0\nNoNewPrivileges=yes\n"
	if l.Suffix != "" {
		text += l.runsAs() + "ExecStart=/usr/bin/pgbackrest server\nExecReload=/bin/kill -HUP $MAINPID\n"
	}
	return text
}
