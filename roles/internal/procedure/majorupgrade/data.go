package majorupgrade

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"strconv"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/hostcmd/upgrade"
	"github.com/pgrun/pgrun/internal/pg/pgoptions"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/deletion"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
	"github.com/pgrun/pgrun/roles/postgres"
)

// sparePort is the port of the servers that pg_upgrade and the rehearsal start. They listen only on a Unix socket.
const sparePort = "50432"

// workDir returns the directory for the upgrade's temporary files. It is on the data disk.
func (j *job) workDir() string { return j.new.Data + ".upgrade" }

// configBackup is the path of the tar file with this host's configuration for the old version. It contains passwords.
func (j *job) configBackup() string { return "/var/lib/pgrun/" + j.Cluster + ".before-upgrade.tar" }

func privateAttributes() modules.Attributes {
	return modules.Attributes{Owner: pgusers.Superuser, Group: pgusers.Superuser, Mode: 0o700}
}

func runAsPostgres(ctx context.Context, h modules.Host, argv ...string) error {
	_, err := pggauge.Activity{What: path.Base(argv[0]), Port: sparePort}.Exec(ctx, h, postgresCommand(argv...))
	return err
}

func deleteTree(ctx context.Context, h modules.Host, dir string) error {
	return deletion.Job{User: pgusers.Superuser, Exec: pggauge.Activity{What: "rm"}.Exec}.Delete(ctx, h, dir)
}

func postgresCommand(argv ...string) modules.Command {
	const year = "PGCTLTIMEOUT=31536000" // pg_ctl, also that of pg_upgrade, cannot wait without a limit
	return modules.Command{Argv: argv, Env: []string{year}, User: pgusers.Superuser, Deadline: gauge.Deadline}
}

// clientCommand is like postgresCommand, but for a client program that connects to servers of the given major version
// or later. It overrides session settings made with ALTER DATABASE, such as a default role or read-only transactions,
// and turns event triggers off.
func clientCommand(major int, argv ...string) modules.Command {
	c := postgresCommand(argv...)
	c.Env = append(c.Env, "PGOPTIONS="+pgoptions.ForSuperuser(major, "lock_timeout=0"))
	return c
}

// discardData deletes the data of one version. The other version's data stays intact, because they share files only
// through hard links.
func discardData(ctx context.Context, h modules.Host, target, other postgres.Installation) error {
	if err := patronikit.ShutDown(ctx, h, target); err != nil {
		return err
	}
	_, err := runHelper(ctx, h, upgrade.Discard(), strconv.Itoa(target.Major), target.Data, target.WAL, other.Data)
	return err
}

// removeTempFiles removes the files that only the upgrade needed.
func (j *job) removeTempFiles(ctx context.Context, h modules.Host) error {
	if err := j.removeWorkDir(ctx, h); err != nil {
		return err
	}
	files := []string{j.censusFile(), j.configBackup() + ".new", j.configBackup()}
	if j.plan.Phase != upgradestate.Finishing { // repeatAdvice is still to come
		files = append(files, census.ResultFile(j.View, upgradestate.Name))
	}
	for _, file := range files {
		if err := h.Remove(ctx, file); err != nil {
			return err
		}
	}
	return nil
}

// removeWorkDir stops the scratch servers that a killed rehearsal may have left, and deletes the work directory.
func (j *job) removeWorkDir(ctx context.Context, h modules.Host) error {
	for _, scratch := range []postgres.Installation{j.scratchOld(), j.scratchNew()} {
		if err := patronikit.ShutDown(ctx, h, scratch); err != nil {
			return err
		}
	}
	return deleteTree(ctx, h, j.workDir())
}

// makeWorkDir creates a fresh work directory that contains only the pg_hba.conf of the offline servers.
func (j *job) makeWorkDir(ctx context.Context, h modules.Host) error {
	if err := j.removeWorkDir(ctx, h); err != nil {
		return err
	}
	if err := h.MakeDir(ctx, j.workDir(), privateAttributes()); err != nil {
		return err
	}
	return writePrivate(ctx, h, j.offlineHBA(), []byte(offlineRules))
}

// writePrivate writes a file that only postgres can read.
func writePrivate(ctx context.Context, h modules.Host, path string, data []byte) error {
	own := modules.Attributes{Owner: pgusers.Superuser, Group: pgusers.Superuser, Mode: 0o600}
	return h.WriteFile(ctx, modules.Content{Path: path, Data: data, Attributes: own})
}

func readControl(ctx context.Context, r modules.Reader, i postgres.Installation) (controldata.Control, error) {
	return controldata.Read(ctx, r, i.Bin, i.Data)
}

// isAt reports whether the control file has the given system identifier, state and checkpoint.
func isAt(c controldata.Control, system, state, checkpoint string) bool {
	return c.System == system && c.State == state && c.Checkpoint.String() == checkpoint
}

// renameOldFile renames a file in the old data directory, if it exists.
func (j *job) renameOldFile(ctx context.Context, h modules.Host, from, to string) error {
	info, err := modules.Lookup(ctx, h, j.old.Data+from)
	if info == nil {
		return err
	}
	if err := runAsPostgres(ctx, h, "mv", "--no-target-directory", j.old.Data+from, j.old.Data+to); err != nil {
		return err
	}
	return runAsPostgres(ctx, h, "sync", j.old.Data+"/global")
}

// The old control file is renamed as soon as the new version may modify the hard-linked files.
const controlFile, retiredControlFile = "/global/pg_control", "/global/pg_control.old"

// copyLocalConfig copies this member's own configuration files to the new data directory. Patroni writes the rest.
func (j *job) copyLocalConfig(ctx context.Context, h modules.Host) error {
	for _, file := range []struct{ from, to string }{
		{"postgresql.auto.conf", "postgresql.auto.conf"}, {"pg_ident.conf", "pg_ident.conf"},
		{"postgresql.base.conf", "postgresql.conf"}, // last: abandonLink takes it as proof of complete data
	} {
		text, err := h.ReadFile(ctx, j.old.Data+"/"+file.from, 0)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := writePrivate(ctx, h, j.new.Data+"/"+file.to, text); err != nil {
			return err
		}
	}
	return nil
}

// backUpConfig saves the files that refer to the old version, so that a rollback needs no inventory for that version.
func (j *job) backUpConfig(ctx context.Context, h modules.Host) error {
	if err := h.MakeDir(ctx, "/var/lib/pgrun", modules.Attributes{}); err != nil {
		return err
	}
	partial := j.configBackup() + ".new"
	if err := h.WriteFile(ctx, modules.Content{Path: partial, Attributes: modules.Root(0o600)}); err != nil {
		return err
	}
	files := conf.Files()
	if j.Host.Archive() != nil {
		files = append(files, "/etc/pgbackrest")
	}
	for _, argv := range [][]string{
		append([]string{"tar", "--create", "--absolute-names", "--file=" + partial}, files...),
		{"sync", partial}, {"mv", partial, j.configBackup()},
	} {
		if _, err := h.Exec(ctx, modules.Command{Argv: argv}); err != nil {
			return err
		}
	}
	return nil
}

// restoreConfig restores the configuration files that were saved before the upgrade.
func (j *job) restoreConfig(ctx context.Context, h modules.Host) error {
	info, err := modules.Lookup(ctx, h, j.configBackup())
	if info == nil {
		return err
	}
	tar := func(operation string) error {
		_, err := h.Exec(ctx, modules.Command{Argv: []string{"tar", operation, "--absolute-names",
			"--file=" + j.configBackup()}})
		return err
	}
	// Leave identical files alone: rewriting them would make a restart appear to be pending.
	if tar("--compare") == nil {
		return nil
	}
	if err := tar("--extract"); err != nil {
		return err
	}
	_, err = h.Exec(ctx, modules.Command{Argv: []string{"sync", "--file-system", conf.Path}})
	return err
}
