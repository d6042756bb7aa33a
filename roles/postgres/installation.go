package postgres

import (
	"context"
	"path"
	"strconv"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/postgres/internal/storage"
	"github.com/pgrun/pgrun/runner"
)

// Paths are where things of one cluster lie on a host.
type Paths struct {
	Data   string // PGDATA
	Bin    string // folder of the server's programs
	Socket string // folder of the Unix socket
	WAL    string // to which pg_wal is a link; "" if the WAL is with the data
}

// Paths returns where the cluster of a version lies.
func (r *Role) Paths(version int, name string) Paths {
	v := strconv.Itoa(version)
	p := Paths{
		Data: path.Join(r.DataDir, v, name), Bin: "/usr/lib/postgresql/" + v + "/bin", Socket: "/var/run/postgresql",
	}
	if r.WALDir != "" {
		p.WAL = path.Join(r.WALDir, v, name)
	}
	return p
}

// Installation is one major version of PostgreSQL on a host, with the cluster's data of that version.
type Installation struct {
	Major int
	Paths
	Port     int
	Packages []string
}

// Wanted returns the installation that the inventory describes for the host.
func Wanted(v *runner.View) Installation { return runner.Section[*Role](v).wanted(v) }

// Running returns the installation whose data the host has, also while its server is stopped. Among several
// that is the wanted one, or else the oldest. Without any data, Major is 0.
func Running(ctx context.Context, o *runner.Observer) (Installation, error) {
	return runner.Section[*Role](o.View).running(ctx, o, Wanted(o.View).Major, o.Cluster)
}

// Server returns how to reach the installation's server.
func (i Installation) Server() Server {
	return Server{Bin: i.Bin, Data: i.Data, Socket: i.Socket, Port: i.Port, Major: i.Major}
}

func (r *Role) wanted(v *runner.View) Installation {
	return r.installation(runner.Section[*cluster.Role](v).PostgresVersion, v.Cluster)
}

func (r *Role) installation(major int, name string) Installation {
	return Installation{Major: major, Paths: r.Paths(major, name), Port: r.Port, Packages: r.PackageNames(major)}
}

func (r *Role) running(ctx context.Context, reader modules.Reader, wanted int, name string) (Installation, error) {
	list := []Installation{r.installation(wanted, name)}
	for major := cluster.OldestPostgres; major <= cluster.NewestPostgres; major++ {
		other := r.installation(major, name)
		other.Packages = (&Role{}).PackageNames(major) // postgres.packages are for the wanted version
		list = append(list, other)
	}
	for _, i := range list {
		switch there, err := storage.HoldsData(ctx, reader, i.Data); {
		case err != nil:
			return Installation{}, err
		case there:
			return i, nil
		}
	}
	return Installation{}, nil
}

// RefuseOtherMajor refuses a host whose running installation is not the wanted one. It runs before any
// package is installed.
func (r *Role) RefuseOtherMajor(ctx context.Context, o modules.Reader, version int, name string) error {
	running, err := r.running(ctx, o, version, name)
	if err != nil {
		return err
	}
	if running.Major == 0 || running.Major == version {
		return nil
	}
	return runner.Refusing("cluster.postgres_version is %d, and this host's data in %s is of PostgreSQL %d",
		version, running.Data, running.Major).
		Because("pgrun does not upgrade a cluster to another major version").
		Next("write postgres_version: %d", running.Major).
		Next("or, if that data is not needed, move it away and run again")
}

// Installation returns the server's packages, unless data or another server on the host
// is in the way.
func (r *Role) Installation(ctx context.Context, o *runner.Observer) (modules.Module, error) {
	wanted := r.wanted(o.View)
	if err := r.RefuseOtherMajor(ctx, o, wanted.Major, o.Cluster); err != nil {
		return nil, err
	}
	if err := storage.RefuseDebianCluster(ctx, o, r.Port, wanted.Data); err != nil {
		return nil, err
	}
	switch why, err := modules.Unmounted(ctx, o, wanted.Data); {
	case err != nil:
		return nil, err
	case why != "":
		return nil, runner.Refuse("%s", why)
	}
	return r.Install(wanted.Major), nil
}

// Install are the server's packages, held. Debian's packages make and start a cluster
// of their own, unless postgresql-common is told not to before it comes.
func (r *Role) Install(version int) apt.Packages {
	return apt.Packages{
		Names:    r.PackageNames(version),
		Hold:     true,
		Services: []string{"postgresql"},
		Preseed:  map[string]string{"/etc/postgresql-common/createcluster.d/pgrun.conf": "create_main_cluster = off\n"},
	}
}

// PackageNames are the packages that are upgraded together on a database host.
func (r *Role) PackageNames(version int) []string {
	v := strconv.Itoa(version)
	return append([]string{"postgresql-" + v, "postgresql-client-" + v}, r.Packages...)
}
