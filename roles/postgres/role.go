package postgres

import (
	"context"
	"path"
	"strconv"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/runner"
)

// Name of the role in the registry.
const Name = "postgres"

// Role is the section `postgres`: the server's packages, settings and objects.
type Role struct {
	// The folder for PostgreSQL's data. The cluster is in
	// <data_dir>/<version>/<cluster name> below it, owned by postgres. pgrun does
	// not move existing data. The default is Debian's. A system folder (/etc,
	// /home, /var ...) is refused. So is a folder that holds other things, except
	// below /var/lib, /srv, /data and /mnt, where pgrun leaves its owner and mode
	// alone.
	DataDir string `yaml:"data_dir" config:"folder"`
	// A separate disk for the data, mounted at data_dir. pgrun never overwrites data: it
	// makes a file system on an empty disk, mounts an existing file system as it is, and
	// refuses any other disk. The device may differ from host to host. By default the data
	// is on whatever disk has data_dir.
	Volume *Volume `yaml:"volume"`
	// The folder for the WAL, on a disk of its own that you have mounted. The WAL is in
	// <wal_dir>/<version>/<cluster name> below it. pgrun does not move existing WAL: it
	// refuses a host that has it elsewhere, and says how to move it. By default the WAL
	// is with the data.
	WALDir string `yaml:"wal_dir" config:"folder"`
	// The tablespaces. The leader creates one when all database hosts have made its
	// folder. Other tablespaces are left alone, and none is dropped.
	Tablespaces []Tablespace `yaml:"tablespaces"`
	// The server's TCP port on each host. The default is PostgreSQL's own.
	Port int `yaml:"port"`
	// Further packages to install and hold: extensions such as
	// postgresql-17-pgaudit. They are upgraded together with the server.
	Packages []string `yaml:"packages"`
	// Server settings for the whole cluster, by their names in postgresql.conf.
	// They override pgrun's defaults, and Patroni keeps them. Before anything is
	// changed, PostgreSQL's own program tries them on every host. If it refuses
	// one, or if one needs more memory or disk than a host has, the run ends.
	// site.yml makes the restart that a setting needs, unless restarts are
	// postponed. null removes one of pgrun's defaults. Where PostgreSQL takes a
	// list, such as shared_preload_libraries or search_path, it may be a YAML list.
	//
	// These follow from the size of each host, unless they are given:
	// shared_buffers (a quarter of the memory, at most 16 GB), huge pages for it
	// from 8 GB of memory on, effective_cache_size, work_mem,
	// maintenance_work_mem, autovacuum_max_workers and max_parallel_workers; and
	// from the size of the WAL's disk, max_wal_size (5 %, at most 8 GB),
	// min_wal_size (an eighth of that) and max_slot_wal_keep_size (10 %). A
	// replica that is away for long thus loses its slot before the disk is full.
	//
	// Once PostgreSQL runs, it says how many huge pages it needs. If that is more
	// than are reserved, the next run corrects the number, which counts from the
	// next boot on. Where shared_buffers is given, pgrun reserves none: write
	// vm.nr_hugepages in os.sysctl.
	//
	// The other defaults are listed below, with their reasons.
	Parameters map[string]any `yaml:"parameters"`
	// The database roles. Other roles are left alone; a warning names those
	// that can log in.
	Roles []DatabaseRole `yaml:"roles"`
	// The databases. Other databases are left alone.
	Databases []Database `yaml:"databases"`
	// Extensions to create in each of the databases.
	Extensions []Extension `yaml:"extensions"`
	// Further rules for who may connect, before those that cluster.networks makes.
	// Replication between the members needs none. A rule for all roles does not
	// let in postgres or the roles of Patroni and pgrun: they need a rule that
	// names them.
	HBA []Rule `yaml:"hba"`
}

// New returns the section with its defaults.
func New() runner.Role { return &Role{DataDir: packagedDataDir, Port: 5432} }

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
	return Paths{
		Data:   path.Join(r.DataDir, v, name),
		Bin:    "/usr/lib/postgresql/" + v + "/bin",
		Socket: "/var/run/postgresql",
		WAL:    r.walFolder(v, name),
	}
}

// Told is what the database hosts publish for poolers, which share the connections.
type Told struct {
	MaxConnections int      `json:"max_connections"`
	Databases      []string `json:"databases"`
}

// Publish tells the hosts of the cluster how many connections there are, and for whom.
func (r *Role) Publish(*runner.View) any { return Told{r.MaxConnections(), r.DatabaseNames()} }

// Claims are what the server has on its host. Patroni runs it.
func (r *Role) Claims(v *runner.View) runner.Claims {
	c := runner.Section[*cluster.Role](v)
	data := r.Paths(c.PostgresVersion, v.Cluster).Data
	return runner.Claims{
		Ports: []runner.Port{{
			Number: r.Port, Key: "port", What: "PostgreSQL", Unit: "patroni.service", Process: "postgres",
			Groups: []string{"postgres", "balancers"}, Networks: r.Sources(c.Networks),
		}},
		Folders:  append([]string{data, r.walPlace(data)}, r.Locations()...), // the WAL may lie on a disk of its own
		Logs:     r.logs(),
		LogGroup: "postgres",
		Units:    []string{"postgresql"},
		Packages: append(r.PackageNames(c.PostgresVersion), "postgresql-common"),
		Doors:    []runner.Door{{Purpose: runner.DoorServer, Address: v.Host.Address, Port: r.Port}},
	}
}

// Apply installs the packages and makes the folders; Patroni starts the server.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	c := runner.Section[*cluster.Role](t.View)
	paths := r.Paths(c.PostgresVersion, t.Cluster)
	packages, err := r.Installation(ctx, t.Observer)
	if err != nil {
		return err
	}
	if err := t.Ensure(ctx, packages); err != nil {
		return err
	}
	if err := r.ensureVolume(ctx, t); err != nil {
		return err
	}
	if err := r.check(ctx, t); err != nil {
		return err
	}
	if err := r.refuseMissingLibraries(ctx, t, c.PostgresVersion); err != nil {
		return err
	}
	if err := r.ensureFolders(ctx, t, paths); err != nil {
		return err
	}
	return r.reserveHugePages(ctx, t, Server{Bin: paths.Bin, Data: paths.Data, Socket: paths.Socket, Port: r.Port, Major: c.PostgresVersion})
}

// Installation returns the server's packages, unless data or another server on the host
// is in the way.
func (r *Role) Installation(ctx context.Context, o *runner.Observer) (modules.Module, error) {
	version := runner.Section[*cluster.Role](o.View).PostgresVersion
	data := r.Paths(version, o.Cluster).Data
	if err := r.RefuseOtherMajor(ctx, o, version, o.Cluster); err != nil {
		return nil, err
	}
	if err := refuseForeign(ctx, o, r.Port, data); err != nil {
		return nil, err
	}
	switch why, err := modules.Unmounted(ctx, o, data); {
	case err != nil:
		return nil, err
	case why != "":
		return nil, runner.Refuse("%s", why)
	}
	return r.Install(version), nil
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
