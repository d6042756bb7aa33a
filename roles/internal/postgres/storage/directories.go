// Package storage creates and checks a cluster's storage on a host: its disk, and the directories for data, WAL and
// tablespaces.
package storage

import (
	"cmp"
	"context"
	"io/fs"
	"path"
	"slices"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/host/datadir"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const (
	// Account is the OS user and group that run the server.
	Account = "postgres"
	// PackagedRoot is the base data directory that Debian's package creates for postgres.
	PackagedRoot = "/var/lib/postgresql"
	// LogDirectory is the directory that Debian's packages create for PostgreSQL's log.
	LogDirectory = "/var/log/postgresql"
)

// FolderName matches directory paths that need no quoting in any file or command.
var FolderName = regexp.MustCompile(`^(/[A-Za-z0-9._-]+)+$`)

// Layout is where a host keeps a cluster.
type Layout struct {
	Root      string   // postgres.data_dir
	Data      string   // PGDATA
	WAL       string   // "" if the WAL is in the data directory
	Locations []string // tablespace directories
	Volume    *Volume  // nil without a separate disk
}

// EnsureFolders creates the parents of the data directory, owned by postgres, and repairs the data directory's owner
// and mode. It never changes the owner of a directory that holds another user's files.
func (l Layout) EnsureFolders(ctx context.Context, t *runner.Target) error {
	own := modules.Attributes{Owner: Account, Group: Account, Mode: 0o755}
	version := path.Dir(l.Data)
	owner, err := datadir.SomebodyElses(ctx, t, l.Root, Account, path.Base(version))
	switch {
	case err != nil:
		return err
	case owner == "" || l.Root == PackagedRoot:
		err = t.Ensure(ctx, modules.Directory{Path: l.Root, Attributes: own})
	case datadir.DataRoot(l.Root):
		t.Skip(ctx, "directory "+l.Root,
			"it belongs to "+owner+" and holds more than PostgreSQL's data: its owner and mode are left alone")
	default:
		err = refuseForeignDataDir(t.Observer, l.Root, owner)
	}
	if err != nil {
		return err
	}
	owner, err = datadir.SomebodyElses(ctx, t, version, Account, path.Base(l.Data))
	if err != nil {
		return err
	}
	data, err := dataDirSteps(ctx, t, l.Data)
	if err != nil {
		return err
	}
	if owner != "" && data == nil {
		return refuseForeignDataDir(t.Observer, version, owner)
	}
	logs, err := logDirSteps(ctx, t)
	wal, refused := l.walDirSteps(ctx, t.Observer)
	if err := cmp.Or(err, refused); err != nil {
		return err
	}
	parent := []modules.Module{modules.Directory{Path: version, Attributes: own}}
	return t.Ensure(ctx, slices.Concat(parent, data, wal, logs)...)
}

// logDirSteps returns the steps that make the log directory writable by postgres; otherwise the server would not start.
// A symbolic link or an already writable directory is left unchanged.
func logDirSteps(ctx context.Context, r modules.Reader) ([]modules.Module, error) {
	stat, err := modules.Lookup(ctx, r, LogDirectory)
	if err != nil {
		return nil, err
	}
	if stat != nil && (!stat.Mode.IsDir() || stat.Owner == Account && stat.Mode&0o200 != 0 ||
		stat.Group == Account && stat.Mode&0o020 != 0 || stat.Mode&0o002 != 0) {
		return nil, nil
	}
	packaged := modules.Attributes{Owner: "root", Group: Account, Mode: 0o775 | fs.ModeSticky}
	return []modules.Module{modules.Directory{Path: LogDirectory, Attributes: packaged}}, nil
}

func refuseForeignDataDir(o *runner.Observer, dir, owner string) error {
	return refuseForeignDir(o, dir, owner).Next("set postgres.data_dir to a directory used only for the data").
		Next("or, if everything in it belongs to PostgreSQL, run `chown postgres:postgres %s`", dir)
}

func refuseForeignDir(o *runner.Observer, dir, owner string) *advice.Problem {
	return runner.Refusing("%s on %s belongs to %s and is not empty", dir, o.Host.Name, owner).
		Because("pgrun does not change the owner of such a directory")
}

// dataDirSteps repairs the owner and mode of an existing data directory, and returns nil if there is no data.
// PostgreSQL does not start if the directory has the wrong owner or is world-readable.
func dataDirSteps(ctx context.Context, r modules.Reader, data string) ([]modules.Module, error) {
	version, err := modules.Lookup(ctx, r, data+"/PG_VERSION")
	if version == nil {
		return nil, err
	}
	if version.Owner != Account {
		return nil, runner.Refusing("%s/PG_VERSION belongs to %s, and the rest of the data may too", data,
			version.Owner).
			Because("PostgreSQL would not start on files owned by another user").
			Next("if it is this cluster's data, run `chown -R postgres:postgres %s`", data)
	}
	stat, err := modules.Lookup(ctx, r, data)
	if stat == nil || !stat.Mode.IsDir() { // Patroni removes it to reinitialize a replica
		return nil, err
	}
	mode := stat.Mode.Perm()
	if mode != 0o700 && mode != 0o750 {
		mode = initdbMode(ctx, r, data)
	}
	attributes := modules.Attributes{Owner: Account, Group: Account, Mode: mode}
	return []modules.Module{modules.Directory{Path: data, Attributes: attributes}}, nil
}

// initdbMode returns the mode that initdb gave the data: 0750 with --allow-group-access, otherwise 0700.
func initdbMode(ctx context.Context, r modules.Reader, data string) fs.FileMode {
	if inner, err := r.Lstat(ctx, data+"/base"); err == nil && inner.Mode.Perm() == 0o750 {
		return 0o750
	}
	return 0o700
}

// HoldsData reports whether a directory contains a database cluster.
func HoldsData(ctx context.Context, r modules.Reader, dir string) (bool, error) {
	control, err := modules.Lookup(ctx, r, dir+"/global/pg_control")
	return control != nil, err
}
