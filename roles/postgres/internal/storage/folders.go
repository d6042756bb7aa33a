// Package storage makes and checks the places of a cluster on a host: its disk, and the folders of data,
// WAL and tablespaces.
package storage

import (
	"cmp"
	"context"
	"io/fs"
	"path"
	"slices"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const (
	// Account is the user and the group of the system that run the server.
	Account = "postgres"
	// PackagedRoot is the folder for data that Debian's package brings, for postgres.
	PackagedRoot = "/var/lib/postgresql"
	// LogDirectory is where Debian's packages make room for PostgreSQL's log.
	LogDirectory = "/var/log/postgresql"
)

// FolderName matches the folders that need no quotes in any file or command.
var FolderName = regexp.MustCompile(`^(/[A-Za-z0-9._-]+)+$`)

// Layout is where a host keeps a cluster.
type Layout struct {
	Root      string   // postgres.data_dir
	Data      string   // PGDATA
	WAL       string   // "" if it is with the data
	Locations []string // of tablespaces
	Volume    *Volume  // nil without a disk of its own
}

// EnsureFolders gives postgres the folders above the data, and repairs what
// became of the data folder's owner and mode. A folder that holds what is
// somebody else's is given to nobody.
func (l Layout) EnsureFolders(ctx context.Context, t *runner.Target) error {
	own := modules.Attributes{Owner: Account, Group: Account, Mode: 0o755}
	version := path.Dir(l.Data)
	owner, err := modules.SomebodyElses(ctx, t, l.Root, Account, path.Base(version))
	switch {
	case err != nil:
		return err
	case owner == "" || l.Root == PackagedRoot:
		err = t.Ensure(ctx, modules.Directory{Path: l.Root, Attributes: own})
	case modules.DataRoot(l.Root):
		t.Skip(ctx, "directory "+l.Root,
			"it belongs to "+owner+" and holds more than PostgreSQL's data: its owner and mode are left alone")
	default:
		err = refuseToTake(t.Observer, l.Root, owner)
	}
	if err != nil {
		return err
	}
	owner, err = modules.SomebodyElses(ctx, t, version, Account, path.Base(l.Data))
	if err != nil {
		return err
	}
	data, err := dataFolder(ctx, t, l.Data)
	if err != nil {
		return err
	}
	if owner != "" && data == nil {
		return refuseToTake(t.Observer, version, owner)
	}
	logs, err := logFolder(ctx, t)
	wal, refused := l.walFolders(ctx, t.Observer)
	if err := cmp.Or(err, refused); err != nil {
		return err
	}
	above := []modules.Module{modules.Directory{Path: version, Attributes: own}}
	return t.Ensure(ctx, slices.Concat(above, data, wal, logs)...)
}

// logFolder is the folder of PostgreSQL's log as Debian's packages make it. A server
// that cannot write there does not start. A link, or a folder that postgres can write
// in, is an administrator's choice.
func logFolder(ctx context.Context, r modules.Reader) ([]modules.Module, error) {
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

func refuseToTake(o *runner.Observer, folder, owner string) error {
	return notOurs(o, folder, owner).Next("set postgres.data_dir to a folder for the data alone").
		Next("or, where all in it is PostgreSQL's, run `chown postgres:postgres %s`", folder)
}

func notOurs(o *runner.Observer, folder, owner string) *runner.Refusal {
	return runner.Refusing("postgres: %s on %s belongs to %s and is not empty, so it is not given to postgres",
		folder, o.Host.Name, owner)
}

// dataFolder is how the folder of data that is there must be: PostgreSQL does
// not start when it is another's, or when others can read it. nil is no data.
func dataFolder(ctx context.Context, r modules.Reader, data string) ([]modules.Module, error) {
	version, err := modules.Lookup(ctx, r, data+"/PG_VERSION")
	if version == nil {
		return nil, err
	}
	if version.Owner != Account {
		return nil, runner.Refusing("postgres: %s/PG_VERSION belongs to %s, so all of this data may", data, version.Owner).
			Because("PostgreSQL would not start with it").
			Next("where it is this cluster's, run `chown -R postgres:postgres %s`", data)
	}
	stat, err := modules.Lookup(ctx, r, data)
	if stat == nil || !stat.Mode.IsDir() { // Patroni takes it away for a new copy
		return nil, err
	}
	mode := stat.Mode.Perm()
	if mode != 0o700 && mode != 0o750 {
		mode = madeWith(ctx, r, data)
	}
	attributes := modules.Attributes{Owner: Account, Group: Account, Mode: mode}
	return []modules.Module{modules.Directory{Path: data, Attributes: attributes}}, nil
}

// madeWith is the mode that initdb gave the data: 0750 with --allow-group-access.
func madeWith(ctx context.Context, r modules.Reader, data string) fs.FileMode {
	if inner, err := r.Lstat(ctx, data+"/base"); err == nil && inner.Mode.Perm() == 0o750 {
		return 0o750
	}
	return 0o700
}

// HoldsData says whether there is a database cluster in a folder.
func HoldsData(ctx context.Context, r modules.Reader, folder string) (bool, error) {
	control, err := modules.Lookup(ctx, r, folder+"/global/pg_control")
	return control != nil, err
}
