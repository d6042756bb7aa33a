package postgres

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/ldapwatch"
	"github.com/pgrun/pgrun/roles/internal/logins"
	"github.com/pgrun/pgrun/roles/internal/postgres/objects"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/internal/postgres/tuning"
	"github.com/pgrun/pgrun/roles/internal/timezones"
	"github.com/pgrun/pgrun/runner"
)

// Name of the role in the registry.
const Name = "postgres"

// Role is the section `postgres`: the server's packages, settings and objects.
type Role struct {
	// The base directory for PostgreSQL's data. The cluster is in <data_dir>/<version>/<cluster name>, owned by postgres.
	// pgrun does not move existing data. The default is Debian's. pgrun refuses a system directory (/etc, /home, /var ...)
	// and a directory that holds other files. Below /var/lib, /srv, /data and /mnt, a directory with other files is
	// accepted, and its owner and mode are left alone.
	DataDir string `yaml:"data_dir" config:"folder"`
	// A separate disk for the data, mounted at data_dir. pgrun never overwrites data: it creates a file system on an empty
	// disk, mounts an existing file system as it is, and refuses any other disk. The device may differ from host to host.
	// By default the data is on the disk that holds data_dir.
	Volume *Volume `yaml:"volume"`
	// The base directory for the WAL, on a separate disk that you have mounted. The WAL is in <wal_dir>/<version>/<cluster
	// name>. pgrun does not move existing WAL: if a host keeps its WAL elsewhere, pgrun refuses to run and explains how to
	// move it. By default the WAL is in the data directory.
	WALDir string `yaml:"wal_dir" config:"folder"`
	// The maximum size of PostgreSQL's log files together, in MiB. Beyond it, the oldest files are deleted, also those
	// with audit entries. The default, 0, is a quarter of their file system, so that a flood of errors does not fill it.
	LogMaxMB int `yaml:"log_max_mb"`
	// The tablespaces. The leader creates a tablespace once all database hosts have created its directory. Other
	// tablespaces are left alone, and none is dropped.
	Tablespaces []Tablespace `yaml:"tablespaces"`
	// In a clone, the foreign servers that keep the source's user mappings and passwords, so that the clone can read and
	// write them. All others are cut off. See docs/clones.md.
	KeepForeignServers []string `yaml:"keep_foreign_servers"`
	// The server's TCP port on each host. The default is PostgreSQL's own.
	Port int `yaml:"port"`
	// Further packages to install and hold: extensions such as
	// postgresql-17-pgaudit. They are upgraded together with the server. A backup host gets those of the database
	// hosts, unless this key is set for it too.
	Packages []string `yaml:"packages"`
	// Server settings for the whole cluster, by their names in postgresql.conf. They override pgrun's defaults, and
	// Patroni stores them. Before anything is changed, the postgres binary validates them on every host. The run fails if
	// it rejects one, or if one needs more memory or disk than a host has. site.yml restarts the servers if a setting
	// requires it, unless restarts are postponed. null removes one of pgrun's defaults. A list setting, such as
	// shared_preload_libraries or search_path, may be written as a YAML list.
	//
	// Unless they are given, these settings are derived from the size of each host: shared_buffers (a quarter of the
	// memory, at most 16 GB), effective_cache_size, work_mem, maintenance_work_mem, autovacuum_max_workers and
	// max_parallel_workers. Hosts with a MemTotal of 7 GiB or more get huge pages for shared_buffers. These are derived
	// from the size of the WAL's disk: max_wal_size (5 %, at most 64 GB), min_wal_size (an eighth of that) and
	// max_slot_wal_keep_size (10 %, or 40 % of a disk of 100 GB or more that holds only wal_dir; at most 1 TB).
	// A replica that is down for a long time thus loses its slot before the disk is full.
	//
	// A container's memory is its own limit. Without a limit, it counts as 2 GB at most.
	//
	// From PostgreSQL 19 on, max_locks_per_transaction is 256, which gives as much room as 128 did before, and
	// log_autoanalyze_min_duration is 10s.
	//
	// A new cluster gets a temp_file_limit between a third and a half of the leader's largest data disk, at most 1.5 TB.
	// It applies to each process, and site.yml raises it when the disk has grown. pgrun's own sessions have no limit, and
	// neither has a cluster that a release before 0.6.0 has built.
	//
	// Once PostgreSQL is running, it reports how many huge pages it needs. If that is more than are reserved, the next run
	// corrects the number, which takes effect at the next boot. If shared_buffers is given and the kernel already
	// has huge pages from another source, such as vm.nr_hugepages in os.sysctl, pgrun leaves them alone.
	//
	// A setting that may hold a secret, such as a command or an application's own, is kept out of etcd: each member has
	// it in its own configuration.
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
	// Additional pg_hba.conf rules, placed before those generated from cluster.networks. Replication between the members
	// needs none. A rule for all roles does not admit postgres or the roles of Patroni and pgrun: they need a rule that
	// names them.
	HBA []Rule `yaml:"hba"`
	// The CA certificates in PEM, or !file with their path, that verify clients under rules with the method cert or the
	// option clientcert. Such rules need it, since a client certificate from the cluster's CA also opens etcd. Only with
	// pki.members false is the cluster's CA the default. ssl_ca_file in parameters takes precedence.
	ClientCA config.Text `yaml:"client_ca"`

	isHardened bool // by cluster.hardening
	major      int  // cluster.postgres_version
}

// New returns the inventory's postgres section with its defaults.
func New() runner.Role { return &Role{DataDir: storage.PackagedRoot, Port: 5432} }

// Adapt implements platform.Adapter for cluster.hardening and cluster.postgres_version.
func (r *Role) Adapt(sections map[string]runner.Role) runner.Role {
	c, ok := sections[cluster.Name].(*cluster.Role)
	if !ok {
		return r
	}
	adapted := *r
	adapted.isHardened, adapted.major = c.IsHardened(), c.PostgresVersion
	return &adapted
}

// Publish returns the values that this host makes known to the other hosts: its limits, and the rules of
// postgres.hba without their secrets.
func (r *Role) Publish(*runner.View) any {
	told := tuning.Limits{MaxConnections: r.MaxConnections(), Databases: r.DatabaseNames()}
	if len(r.HBA) == 0 {
		return told
	}
	return struct {
		tuning.Limits
		logins.Published
	}{told, logins.Published{Logins: r.loginPolicy()}}
}

// Claims returns the host resources that the server uses. The server process itself is run by Patroni.
func (r *Role) Claims(v *runner.View) runner.Claims {
	c, wanted := runner.Section[*cluster.Role](v), r.wantedInstallation(v)
	return runner.Claims{
		Ports: []runner.Port{{
			Number: r.Port, Key: "port", What: "PostgreSQL", Unit: "patroni.service", Process: "postgres",
			Groups:   []string{"postgres", "balancers"},
			Networks: append(r.Sources(c.Networks), v.Partner().Networks("postgres")...),
		}},
		Folders:  append([]string{wanted.Data, r.walPath(wanted.Data)}, r.Locations()...),
		Logs:     r.tuningParameters().Logs(),
		LogGroup: "postgres",
		Units:    []string{"postgresql"},
		Packages: slices.Concat(wanted.Packages, jitPackages(wanted.Major), []string{"postgresql-common"}),
		Doors:    []runner.Door{{Purpose: runner.DoorServer, Address: v.Host.Address, Port: r.Port}},
	}
}

// Apply installs the packages and creates the directories. It leaves starting the server to Patroni.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	wanted := r.wantedInstallation(t.View)
	layout := r.storageLayout(wanted.Paths)
	packages, err := r.Installation(ctx, t.Observer)
	if err != nil {
		return err
	}
	if err := t.Ensure(ctx, packages); err != nil {
		return err
	}
	if err := timezones.Ensure(ctx, t); err != nil {
		return err
	}
	if err := layout.EnsureVolume(ctx, t); err != nil {
		return err
	}
	if err := r.runPreflight(ctx, t); err != nil {
		return err
	}
	if err := r.effectiveParameters().RefuseMissingLibraries(ctx, t, wanted.Major); err != nil {
		return err
	}
	if err := layout.EnsureFolders(ctx, t); err != nil {
		return err
	}
	if err := ldapwatch.OfServer().Ensure(ctx, t, r.loginPolicy().LDAPPorts()); err != nil {
		return err
	}
	return r.tuningParameters().ReserveHugePages(ctx, t, r.tuningServer(wanted))
}

var packageName = regexp.MustCompile(`^[a-z0-9][a-z0-9+.-]+$`)

// Validate reports what is wrong with the inventory's postgres section.
func (r *Role) Validate(v *runner.View) {
	if !v.Host.In("postgres") {
		return
	}
	if why := storage.Unfit(r.DataDir); why != "" {
		v.Problem("data_dir", "%s", why)
	}
	if r.LogMaxMB != 0 && (r.LogMaxMB < 16 || r.LogMaxMB > 1<<30) {
		v.Problem("log_max_mb", "%d is out of range: use 16 to %d MiB, or 0 for a quarter of the disk", r.LogMaxMB, 1<<30)
	}
	r.Volume.validate(v)
	r.validateStorage(v)
	for i, name := range r.Packages {
		if !packageName.MatchString(name) {
			v.Problem(fmt.Sprintf("packages[%d]", i), "%q is not the name of a package", name)
		}
	}
	r.tuningParameters().Validate(v)
	r.wantedObjects().Validate(v)
	for i, rule := range r.HBA {
		rule.validate(v, fmt.Sprintf("hba[%d]", i))
	}
	r.validateLogins(v)
}

// ValidateSecrets reports passwords that are too short, or that cannot be stored or written to pg_hba.conf.
func (r *Role) ValidateSecrets(v *runner.View) {
	if !v.Host.In("postgres") {
		return
	}
	for i, role := range r.Roles {
		key := fmt.Sprintf("roles[%d].password", i)
		if !objects.Encodable(role.Password.Reveal()) {
			v.Problem(key, "%v", objects.ErrPasswordCharacters)
		} else if short := role.Password.Short(); short != "" {
			v.Problem(key, "%s", short)
		}
	}
	for i, rule := range r.HBA {
		for name, secret := range rule.Options.secretOptions() {
			key := fmt.Sprintf("hba[%d].options.%s", i, name)
			if strings.ContainsAny(secret.Reveal(), "\"\n\r") {
				v.Problem(key, "has a quote or a line break, and cannot be written to pg_hba.conf")
			} else if short := secret.Short(); short != "" {
				v.Problem(key, "%s", short)
			}
		}
	}
}

// Actions returns the role's only action, "check", which validates the server settings before anything is changed.
func (r *Role) Actions() []runner.Action {
	return []runner.Action{{Name: "check", Unanimous: true, Do: r.runChecks}}
}

// runChecks leaves the rules of access to a run from outside: an instance that configures itself may be replacing a
// lost member.
func (r *Role) runChecks(ctx context.Context, t *runner.Target) error {
	if err := r.runPreflight(ctx, t); err != nil || t.Unattended {
		return err
	}
	return r.refuseOpenAccess(t.View)
}

// runPreflight refuses settings that this host could not run with, before any host is changed. If the postgres binary
// is not installed yet, Apply runs the check after installing it.
func (r *Role) runPreflight(ctx context.Context, t *runner.Target) error {
	if _, err := t.Installations(ctx); err != nil { // Debian's default cluster, or a conflict that another role finds
		return err
	}
	wanted := r.wantedInstallation(t.View)
	if err := r.storageLayout(wanted.Paths).Check(ctx, t.Observer); err != nil {
		return err
	}
	if err := r.refuseUnprepared(ctx, t.Observer, wanted.Data); err != nil {
		return err
	}
	if _, err := t.Lstat(ctx, wanted.Bin+"/postgres"); errors.Is(err, fs.ErrNotExist) {
		t.Skip(ctx, "settings that PostgreSQL accepts", fmt.Sprintf("PostgreSQL %d is not installed yet", wanted.Major))
		return nil
	}
	return r.tuningParameters().Check(ctx, t, r.tuningServer(wanted))
}
