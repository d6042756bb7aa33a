package major

import (
	"context"
	"errors"
	"io/fs"
	"strconv"

	"github.com/pgrun/pgrun/internal/controldata"
	"github.com/pgrun/pgrun/internal/hostcmd/upgrade"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/postgres"
)

// sparePort is that of the servers which pg_upgrade and the rehearsal start. They listen on a socket only.
const sparePort = "50432"

// work is the folder for the scratch server, the bundle and pg_upgrade's files. It is on the disk of the data.
func (j *job) work() string { return j.new.Data + ".upgrade" }

// saved is the archive of this host's configuration for the old version. It has passwords.
func (j *job) saved() string { return "/var/lib/pgrun/" + j.Cluster + ".before-upgrade.tar" }

func private() modules.Attributes {
	return modules.Attributes{Owner: postgres.Superuser, Group: postgres.Superuser, Mode: 0o700}
}

// run runs a program as postgres.
func run(ctx context.Context, h modules.Host, argv ...string) error {
	_, err := h.Exec(ctx, command(argv...))
	return err
}

func command(argv ...string) modules.Command {
	return modules.Command{Argv: argv, User: postgres.Superuser, Deadline: procedure.LongDeadline}
}

// clientCommand is command for a program that connects to servers of that major version or a later one. Its sessions
// override what ALTER DATABASE has set, such as a role or read-only transactions.
func clientCommand(major int, argv ...string) modules.Command {
	c := command(argv...)
	c.Env = []string{"PGOPTIONS=" + modules.SessionOptions(major, "lock_timeout=0")}
	return c
}

// discard deletes the data of one version, and leaves that of the other: they share files only by hard links.
func discard(ctx context.Context, h modules.Host, doomed, other postgres.Installation) error {
	if err := member.ShutDown(ctx, h, doomed); err != nil {
		return err
	}
	argv := program.ArgvNow(ctx, h, upgrade.Discard(), strconv.Itoa(doomed.Major), doomed.Data, doomed.WAL, other.Data)
	return run(ctx, h, argv...)
}

// tidy removes what only the upgrade needed.
func (j *job) tidy(ctx context.Context, h modules.Host) error {
	if err := j.removeWork(ctx, h); err != nil {
		return err
	}
	for _, file := range []string{j.censusFile(), j.saved() + ".new", j.saved()} {
		if err := h.Remove(ctx, file); err != nil {
			return err
		}
	}
	return nil
}

// removeWork stops the scratch servers that a killed rehearsal may have left, and deletes the work directory.
func (j *job) removeWork(ctx context.Context, h modules.Host) error {
	for _, scratch := range []postgres.Installation{j.scratchOld(), j.scratchNew()} {
		if err := member.ShutDown(ctx, h, scratch); err != nil {
			return err
		}
	}
	return run(ctx, h, "rm", "-rf", "--one-file-system", j.work())
}

// makeWork makes a work directory that has only the pg_hba.conf of the offline servers.
func (j *job) makeWork(ctx context.Context, h modules.Host) error {
	if err := j.removeWork(ctx, h); err != nil {
		return err
	}
	if err := h.MakeDir(ctx, j.work(), private()); err != nil {
		return err
	}
	return writePrivate(ctx, h, j.offlineHBA(), []byte(offlineRules))
}

// writePrivate writes a file that only postgres can read.
func writePrivate(ctx context.Context, h modules.Host, path string, data []byte) error {
	own := modules.Attributes{Owner: postgres.Superuser, Group: postgres.Superuser, Mode: 0o600}
	return h.WriteFile(ctx, modules.Content{Path: path, Data: data, Attributes: own})
}

func readControl(ctx context.Context, r modules.Reader, i postgres.Installation) (controldata.Control, error) {
	return controldata.Read(ctx, r, i.Bin, i.Data)
}

// isAt reports whether data has a state, and the identifier and the checkpoint that the journal has recorded.
func isAt(c controldata.Control, system, state, checkpoint string) bool {
	return c.System == system && c.State == state && c.Checkpoint.String() == checkpoint
}

// rename renames a file of the old data, if it is there.
func (j *job) rename(ctx context.Context, h modules.Host, from, to string) error {
	there, err := modules.Lookup(ctx, h, j.old.Data+from)
	if there == nil {
		return err
	}
	if err := run(ctx, h, "mv", "--no-target-directory", j.old.Data+from, j.old.Data+to); err != nil {
		return err
	}
	return run(ctx, h, "sync", j.old.Data+"/global")
}

// The control file of the old data is renamed once the new version may change their common files.
const usable, retired = "/global/pg_control", "/global/pg_control.old"

// carryOver gives the new data this member's own configuration files. Patroni writes the rest.
func (j *job) carryOver(ctx context.Context, h modules.Host) error {
	for from, to := range map[string]string{
		"postgresql.base.conf": "postgresql.conf", "postgresql.auto.conf": "postgresql.auto.conf",
		"pg_ident.conf": "pg_ident.conf",
	} {
		text, err := h.ReadFile(ctx, j.old.Data+"/"+from, 0)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := writePrivate(ctx, h, j.new.Data+"/"+to, text); err != nil {
			return err
		}
	}
	return nil
}

// save keeps the files that name the old version, so that a return needs no inventory of that version.
func (j *job) save(ctx context.Context, h modules.Host) error {
	if err := h.MakeDir(ctx, "/var/lib/pgrun", modules.Attributes{}); err != nil {
		return err
	}
	partial := j.saved() + ".new"
	if err := h.WriteFile(ctx, modules.Content{Path: partial, Attributes: modules.Root(0o600)}); err != nil {
		return err
	}
	files := conf.Files()
	if j.Host.Archive() != nil {
		files = append(files, "/etc/pgbackrest")
	}
	for _, argv := range [][]string{
		append([]string{"tar", "--create", "--absolute-names", "--file=" + partial}, files...),
		{"sync", partial}, {"mv", partial, j.saved()},
	} {
		if _, err := h.Exec(ctx, modules.Command{Argv: argv}); err != nil {
			return err
		}
	}
	return nil
}

// restoreSaved puts back those of the saved files, if one has changed: unpacking all would make a restart look due.
func (j *job) restoreSaved(ctx context.Context, h modules.Host) error {
	there, err := modules.Lookup(ctx, h, j.saved())
	if there == nil {
		return err
	}
	tar := func(operation string) error {
		_, err := h.Exec(ctx, modules.Command{Argv: []string{"tar", operation, "--absolute-names", "--file=" + j.saved()}})
		return err
	}
	if tar("--compare") == nil {
		return nil
	}
	if err := tar("--extract"); err != nil {
		return err
	}
	_, err = h.Exec(ctx, modules.Command{Argv: []string{"sync", "--file-system", conf.Path}})
	return err
}
