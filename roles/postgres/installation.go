package postgres

import (
	"context"
	"errors"
	"path"
	"slices"
	"strconv"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/host/datadir"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/internal/timezones"
	"github.com/pgrun/pgrun/runner"
)

// Paths are the directories of one cluster on a host.
type Paths struct {
	Data   string // PGDATA
	Bin    string // directory of the server binaries
	Socket string // directory of the Unix socket
	WAL    string // target of the pg_wal link; "" if the WAL is in the data directory
}

// Paths returns the directories of a cluster for a major version.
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

// Installation is one major version of PostgreSQL on a host, with the cluster's data for that version.
type Installation struct {
	Major int
	Paths
	Port     int
	Packages []string
}

// Wanted returns the installation that the inventory describes for the host.
func Wanted(v *runner.View) Installation { return runner.Section[*Role](v).wantedInstallation(v) }

// Running returns the installation that has data on the host, even if its server is stopped. If several versions have
// data, it prefers the inventory's version, then the oldest. Without any data, Major is 0.
func Running(ctx context.Context, o *runner.Observer) (Installation, error) {
	return runner.Section[*Role](o.View).findRunning(ctx, o, Wanted(o.View).Major, o.Cluster)
}

// Server returns the connection details of the installation's server.
func (i Installation) Server() Server {
	return Server{Bin: i.Bin, Data: i.Data, Socket: i.Socket, Port: i.Port, Major: i.Major}
}

func (r *Role) wantedInstallation(v *runner.View) Installation {
	return r.installationFor(runner.Section[*cluster.Role](v).PostgresVersion, v.Cluster)
}

func (r *Role) installationFor(major int, name string) Installation {
	return Installation{Major: major, Paths: r.Paths(major, name), Port: r.Port, Packages: r.PackageNames(major)}
}

func (r *Role) findRunning(ctx context.Context, reader modules.Reader, wanted int, name string) (Installation, error) {
	list := []Installation{r.installationFor(wanted, name)}
	for major := versions.OldestPostgres; major <= versions.NewestPostgres; major++ {
		other := r.installationFor(major, name)
		other.Packages = (&Role{}).PackageNames(major) // postgres.packages apply only to the inventory's version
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

// RefuseOtherMajor refuses a host whose data is from a different major version than the inventory's. It runs before any
// package is installed.
func (r *Role) RefuseOtherMajor(ctx context.Context, o modules.Reader, version int, name string) error {
	running, err := r.findRunning(ctx, o, version, name)
	if err != nil {
		return err
	}
	if running.Major == 0 || running.Major == version {
		return nil
	}
	refusal := runner.Refusing("cluster.postgres_version is %d, but this host's data in %s is from PostgreSQL %d",
		version, running.Data, running.Major)
	if version > running.Major {
		refusal = refusal.Because("only major-upgrade.yml changes the major version").
			Next("to upgrade, run `pgrun major-upgrade.yml -e rehearse=true`, and then run the playbook %s",
				advice.Consent(name)).
			Next("or set postgres_version: %d", running.Major)
	} else {
		refusal = refusal.Because("PostgreSQL cannot be downgraded").Next("set postgres_version: %d", running.Major)
	}
	return refusal.Next("or, if that data is not needed, move it away and run again")
}

// Of returns the installation of a major version.
func Of(v *runner.View, major int) Installation {
	return runner.Section[*Role](v).installationFor(major, v.Cluster)
}

// Prepare installs the PostgreSQL major version that the inventory requests, next to the running version. It also
// creates the parents of the new data directory.
func (r *Role) Prepare(ctx context.Context, t *runner.Target) error {
	wanted := r.wantedInstallation(t.View)
	if err := t.Ensure(ctx, r.Install(wanted.Major)); err != nil {
		return err
	}
	return r.storageLayout(wanted.Paths).EnsureFolders(ctx, t)
}

// RefuseSettings returns an error if the requested PostgreSQL version would not start with postgres.parameters.
func (r *Role) RefuseSettings(ctx context.Context, t *runner.Target) error {
	wanted := r.wantedInstallation(t.View)
	// Run both checks and report both refusals. The settings check loads no libraries, so a missing library does not
	// affect it.
	missing := r.effectiveParameters().RefuseMissingLibraries(ctx, t, wanted.Major)
	return errors.Join(missing, r.tuningParameters().Check(ctx, t, r.tuningServer(wanted)))
}

// Installation returns the step that installs the PostgreSQL packages. It refuses a host that has conflicting data or a
// conflicting server.
func (r *Role) Installation(ctx context.Context, o *runner.Observer) (modules.Module, error) {
	wanted := r.wantedInstallation(o.View)
	if err := r.RefuseOtherMajor(ctx, o, wanted.Major, o.Cluster); err != nil {
		return nil, err
	}
	if err := storage.RefuseDebianCluster(ctx, o, r.Port, wanted.Data); err != nil {
		return nil, err
	}
	switch why, err := datadir.Unmounted(ctx, o, wanted.Data); {
	case err != nil:
		return nil, err
	case why != "":
		return nil, runner.Refusing("%s", why)
	}
	return r.Install(wanted.Major), nil
}

// Install returns the step that installs the PostgreSQL packages and puts them on hold. The step keeps Debian's
// packages from creating their default cluster.
func (r *Role) Install(version int) apt.Packages {
	return apt.Packages{
		Names:    r.PackageNames(version),
		Optional: append(jitPackages(version), timezones.Package),
		Hold:     true,
		Services: []string{"postgresql"},
		Preseed:  map[string]string{"/etc/postgresql-common/createcluster.d/pgrun.conf": "create_main_cluster = off\n"},
	}
}

// jitPackages returns the package with the JIT compiler, which the server's package only recommends since 18. It
// depends on the server's exact version, so apt upgrades it with the server and at no other time.
func jitPackages(version int) []string {
	if version < 18 {
		return nil
	}
	return []string{"postgresql-" + strconv.Itoa(version) + "-jit"}
}

// PackageNames returns the packages that are upgraded together on a database host.
func (r *Role) PackageNames(version int) []string {
	v := strconv.Itoa(version)
	names := append([]string{"postgresql-" + v, "postgresql-client-" + v}, r.Packages...)
	if pgaudit := "postgresql-" + v + "-pgaudit"; r.isHardened && !slices.Contains(names, pgaudit) {
		return append(names, pgaudit)
	}
	return names
}
