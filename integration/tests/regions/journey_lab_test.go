//go:build integration

package regions

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/regionlab"
	"github.com/pgrun/pgrun/integration/internal/upgradelab"
	"github.com/pgrun/pgrun/integration/lab"
)

// journey is the lab of TestFixtureThroughAllProcedures. The host old runs the source and the external server. Each
// cluster's balancer is also its pooler and its backup host.
type journey struct {
	*regionlab.Regions
	external fixturelab.ExternalServer
	clients  *harness.Clients
}

func journeyConfig() lab.Config {
	return lab.Config{
		Name: "journey", Extras: lab.Extras{Stage: "fixture"}, Hosts: strings.Fields("db1 db2 db3 lb1 db4 lb2 old"),
	}
}

func newJourney(c *harness.Cluster, apps *harness.Clients) *journey {
	side := func(names ...string) *harness.Cluster {
		part := *c.Lab
		part.Hosts = slices.DeleteFunc(slices.Clone(c.Hosts), func(h *lab.Host) bool {
			return !slices.Contains(names, h.Name)
		})
		return &harness.Cluster{Lab: &part}
	}
	sides := map[string]*harness.Cluster{"paris": side("db1", "db2", "db3", "lb1"), "milan": side("db4", "lb2")}
	return &journey{Regions: &regionlab.Regions{Cluster: c, Sides: sides},
		external: fixturelab.ExternalServer{Host: c.Host("old")}, clients: apps}
}

// startSource builds the fixture in Debian's default PostgreSQL 15 cluster.
func (j *journey) startSource(t *testing.T) {
	old := j.Host("old")
	fixturelab.PrepareHosts(t, old)
	harness.Exec(t, old, "sh", "-ec", `pg_createcluster 15 main -o listen_addresses='*' -o wal_level=logical \
  -o shared_preload_libraries=pg_cron -o cron.database_name=app -o cron.use_background_workers=on
echo 'host all all samenet md5' >>/etc/postgresql/15/main/pg_hba.conf
pg_ctlcluster 15 main start`)
	fixturelab.MustRunSQL(t, old, "postgres", `ALTER ROLE postgres PASSWORD 'former';
CREATE ROLE app LOGIN PASSWORD '`+j.clients.Password+`';
CREATE DATABASE app OWNER app;`)
	fixturelab.Load(t, old)
	loadFixtureExtensions(t, old)
	fixturelab.StartExternalServer(t, old)
	j.external.StartFeed(t, old)
	subscribeToOutbox(t, j.external, old, append(j.Sides["paris"].Databases(), old)...)
}

const parisHosts = `    pgbackrest: {cipher_pass: !file secrets/backups}
    pgbouncer: {password: !file secrets/pooler}
    haproxy: {statistics_password: !file secrets/statistics}
  hosts:
    db1: {ansible_host: 10.0.0.1}
    db2: {ansible_host: 10.0.0.1}
    db3: {ansible_host: 10.0.0.1}
    lb1: {ansible_host: 10.0.0.1}
  children:
    etcd: {hosts: {db1: {}, db2: {}, db3: {}}}
    postgres: {hosts: {db1: {}, db2: {}, db3: {}}}
    balancers: {hosts: {lb1: {}}}
    poolers: {hosts: {lb1: {}}}
    backup: {hosts: {lb1: {}}}
    paris: {hosts: {db1: {}, db2: {}, db3: {}, lb1: {}}}
`

// describeSource writes an inventory with the variables that pgrun init generates for the source, and the hosts of
// paris.
func (j *journey) describeSource(t *testing.T) harness.Result {
	path := filepath.Join(j.Dir, "adopted.yml")
	var list []string
	for _, h := range j.Sides["paris"].Databases() {
		list = append(list, h.Name+"="+h.Address.String())
	}
	r := harness.Run(t, "init", path, "--from", fmt.Sprintf("postgresql://postgres:former@%s/postgres",
		j.Host("old").Address),
		"--name", "paris", "--topology", "bare-minimum", "--hosts", strings.Join(list, ",")).Want(t, 0)
	vars, _, found := strings.Cut(string(harness.ReadFile(t, path)), "\n  hosts:\n")
	if !found {
		t.Fatalf("no hosts in:\n%s", vars)
	}
	harness.Must(t, j.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(vars+"\n"+parisHosts)))
	j.setMajor(t, "15")
	return r
}

// setMajor writes a major version into the inventory, also into the names of the extensions' packages.
func (j *journey) setMajor(t *testing.T, major string) {
	for _, path := range []string{j.Inventory(), filepath.Join(j.Dir, "group_vars", "all.yml")} {
		text := upgradelab.MajorInInventory.ReplaceAllString(string(harness.ReadFile(t, path)), "postgres_version: "+major)
		name := "postgresql-" + major + "-"
		harness.WriteFile(t, path, strings.NewReplacer("postgresql-15-", name, "postgresql-17-", name).Replace(text))
	}
}

// describeMilan adds a standby cluster of paris, with a CA of its own.
func (j *journey) describeMilan(t *testing.T) {
	harness.Must(t, os.Mkdir(filepath.Join(j.Dir, "milan"), 0o700))
	harness.Run(t, "init", filepath.Join(j.Dir, "milan", "starter.yml")).Want(t, 0)
	j.RewriteInventory(t, "{hosts: {db1: {}, db2: {}, db3: {}}}", "{hosts: {db1: {}, db2: {}, db3: {}, db4: {}}}",
		"{hosts: {lb1: {}}}", "{hosts: {lb1: {}, lb2: {}}}")
	harness.WriteFile(t, j.Inventory(), string(harness.ReadFile(t, j.Inventory()))+j.Here(`    milan:
      hosts:
        db4: {ansible_host: 10.0.0.1}
        lb2: {ansible_host: 10.0.0.1}
      vars:
        cluster: {name: milan, standby_of: paris}
        pki: {ca_certificate: !file milan/ca.crt, ca_key: !file milan/secrets/ca.key}
`))
}
