package pgbackrest

import (
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// layout names a host's backup files and units. A guest has a separate set.
type layout struct{ repo.Client }

func layoutOf(v *runner.View) layout { return layout{repo.Of(v)} }

// getWALPath returns the script that a restore test uses to read the archive.
func (l layout) getWALPath() string { return l.Dir() + "/get-wal" }

func (l layout) restoreTestConfig() string { return l.Dir() + "/trial.conf" }

// s3CAPath returns the file with the CA certificate of the S3 storage.
func (l layout) s3CAPath() string { return l.Dir() + "/s3.crt" }

// checkedDigestPath returns the file with the digest of the last configuration that passed the archive check.
func (l layout) checkedDigestPath() string { return l.Dir() + "/tried" }

// spoolDir returns pgBackRest's default spool directory, with a suffix if the host shares another cluster's machine.
func (l layout) spoolDir() string { return "/var/spool/pgbackrest" + l.Suffix }

// lockPath returns the lock directory, whose parent exists after a reboot and is writable only by pgBackRest's user.
// The default under /tmp is unsafe, because any user could create that directory first.
func (l layout) lockPath() string {
	if l.Suffix == "" {
		return lockDir
	}
	return l.spoolDir() + "/lock"
}

// serverUnit returns the unit of the TLS server that other hosts connect to.
func (l layout) serverUnit() string { return "pgbackrest" + l.Suffix + ".service" }

// backupUnit returns the systemd unit that takes a backup. pgrun starts the same unit as the timers do, so that a
// backup continues after pgrun exits.
func (l layout) backupUnit(kind string) string {
	return "pgrun-backup" + l.Suffix + "@" + kind + ".service"
}

// copyUnit returns the unit that runs the point-in-time copy of the cluster.
func (l layout) copyUnit() string { return "pgrun-copy" + l.Suffix + ".service" }

// restoreTestName returns the base name of the restore test's service and timer.
func (l layout) restoreTestName() string { return "pgrun-backup-trial" + l.Suffix }

// userLines returns the unit file lines that run a service as pgBackRest's user.
func (l layout) userLines() string {
	return "User=" + l.User() + "\nGroup=" + l.User() + "\n" + l.envLines()
}

// envLines returns the unit file lines that point pgBackRest to its configuration.
func (l layout) envLines() (lines string) {
	for _, variable := range l.Env() {
		lines += "Environment=" + variable + "\n"
	}
	return lines
}

// dirAttributes returns the owner and mode of the directories that pgBackRest writes to.
func (l layout) dirAttributes() modules.Attributes {
	return modules.Attributes{Owner: l.User(), Group: l.User(), Mode: 0o750}
}

// guestAccountSteps creates the OS user and spool directory for a guest, a host that shares another cluster's machine.
// On other hosts, the package provides them.
func (l layout) guestAccountSteps() []modules.Module {
	if l.Suffix == "" {
		return nil
	}
	return []modules.Module{
		// Mask postgresql@.service with an empty file. The postgres user belongs to the cluster that owns the machine, and
		// can write to /etc/postgresql. Through that unit, it could run a program as any user, including the guest's.
		modules.File{Path: unitDir + "postgresql@.service", Attributes: modules.Root(0o644)},
		modules.User{Name: l.User(), System: true, Home: l.spoolDir(), Shell: "/usr/sbin/nologin"},
		modules.Directory{Path: l.spoolDir(), Attributes: l.dirAttributes()},
	}
}

// dropIn returns a systemd drop-in that removes the packaged unit's three-second wait at startup.
func (l layout) dropIn() string {
	text := "# Written by pgrun.\n[Service]\nExecStartPost=\nLimitCORE=0\nNoNewPrivileges=yes\n"
	if l.Suffix != "" {
		text += l.userLines() + "ExecStart=/usr/bin/pgbackrest server\nExecReload=/bin/kill -HUP $MAINPID\n"
	}
	return text
}
