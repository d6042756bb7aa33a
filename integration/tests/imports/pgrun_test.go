//go:build integration

package imports

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// oldAndNew has the old cluster's etcd on the clients' host. The clusters share only the passwords of two roles.
const oldAndNew = `all:
  vars:
    postgres:
      parameters: {wal_level: logical}
      roles:
        - {name: app, password: !file secrets/app}
        - {name: importer, password: !file secrets/importer, superuser: true}
      databases: [{name: app, owner: app}]
  children:
    old:
      vars:
        pki: {ca_certificate: !file old/ca.crt, ca_key: !file old/secrets/ca.key, members: true}
        patroni:
          rto: fast
          synchronous_mode: "on"
          superuser_password: !file old/secrets/superuser
          replication_password: !file old/secrets/replication
          rewind_password: !file old/secrets/rewind
          restapi_password: !file old/secrets/restapi
      hosts:
        db1: {ansible_host: 10.0.0.11, cluster: {name: old, postgres_version: 15}}
        db2: {ansible_host: 10.0.0.12, cluster: {name: old, postgres_version: 15}}
        app: {ansible_host: 10.0.0.21, cluster: {name: old, postgres_version: 15}}
    shop:
      vars:
        cluster: {name: shop}
        pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, members: true}
        patroni:
          superuser_password: !file secrets/superuser
          replication_password: !file secrets/replication
          rewind_password: !file secrets/rewind
          restapi_password: !file secrets/restapi
      hosts:
        db3: {ansible_host: 10.0.0.13}
    etcd: {hosts: {app: {}, db3: {}}}
    postgres: {hosts: {db1: {}, db2: {}, db3: {}}}
`

const (
	onlyOld, onlyNew = "--limit=old", "--limit=shop"

	selectLogicalSlots = "SELECT slot_name FROM pg_replication_slots WHERE slot_type = 'logical'"
)

// logicalUpgrade is a lab with the clusters of oldAndNew.
type logicalUpgrade struct {
	all, old migration
	target   server
	routes   routes
}

// TestImportFromPgrun upgrades a cluster from 15 by an import. It loses its leader, which stays dead in the switchover.
func TestImportFromPgrun(t *testing.T) {
	t.Parallel()
	c := startOrResumeLab(t, lab.Config{
		Name: "import-pgrun", Extras: lab.Extras{Stage: "former"}, Hosts: []string{"db1", "db2", "db3", "app"},
	})
	old := *c.Lab
	old.Hosts = c.Databases()[:2]
	source, members := joinAddresses(5432, old.Hosts...), joinAddresses(5432, c.Host("db3"))
	u := logicalUpgrade{
		all: migration{Cluster: c}, old: migration{Cluster: &harness.Cluster{Lab: &old}},
		target: server{c.Host("db3"), "postgres"},
		routes: routes{
			psqlHost: c.Host("app"), password: appPassword, source: source, members: members, clients: members + "," + source,
		},
	}
	runSteps(t, step{"built", u.build}, step{"copy", u.copyRows}, step{"switchover", u.failOverAndSwitch},
		step{"barred", u.checkBarred}, step{"finish", u.finish})
}

func (u logicalUpgrade) build(t *testing.T) {
	u.all.writeSecret(t, "app", appPassword)
	u.all.writeSecret(t, "importer", importerPassword)
	harness.Must(t, u.all.Describe(t.Context(), harness.Binary(t), oldAndNew))
	harness.Must(t, os.Mkdir(u.all.Dir+"/old", 0o700))
	harness.Run(t, "init", u.all.Dir+"/old/starter.yml").Want(t, 0)
	u.all.Site(t).Want(t, 0)
	u.old.leader(t).load(t, "small", "clients")
}

func (u logicalUpgrade) copyRows(t *testing.T) {
	u.all.run(t, "import.yml", onlyNew, keyless, "-e", "from=postgresql://importer@"+u.routes.source).Want(t, 0)
	for _, h := range u.old.Hosts {
		server{h, "postgres"}.awaitAnswer(t, selectLogicalSlots, "pgrun_import_app")
	}
	site := u.all.Site(t, onlyOld).Want(t, 0)
	if changes := site.Changes(); len(changes) > 0 {
		t.Errorf("site.yml has changed the source: %q", changes)
	}
	for _, e := range site.Events {
		if e.Event == "warning" && strings.Contains(e.Why, "slots") {
			t.Errorf("site.yml warns: %s", e.Why)
		}
	}
}

func (u logicalUpgrade) failOverAndSwitch(t *testing.T) {
	u.old.AwaitSyncReplica(t, "sync_standby")
	w, former := startWorkload(t, u.routes), u.old.Leader(t)
	harness.Must(t, former.Kill(t.Context()))
	u.old.awaitFailover(t, former)
	u.old.leader(t).awaitAnswer(t, selectLogicalSlots+" AND active", "pgrun_import_app")
	u.all.run(t, "import-switchover.yml", onlyNew, consent).Want(t, 0)
	w.finish(t, "the source's failover, and a switchover", harness.FailoverGap, atSource, atCluster)
	w.wantRows(t, u.target, u.old.leader(t))
	harness.Must(t, u.all.Start(t.Context(), former))
	u.old.AwaitMembers(t, 2*time.Minute)
}

func (u logicalUpgrade) checkBarred(t *testing.T) {
	u.all.Site(t, onlyOld).Want(t, 0)
	u.old.leader(t).wantAnswer(t, `SELECT has_database_privilege('app', 'app', 'CONNECT'), reset_val
FROM pg_settings WHERE name = 'default_transaction_read_only'`, "f|on")
	wantExit(t, u.all.run(t, "status"), 0)
}

func (u logicalUpgrade) finish(t *testing.T) {
	u.all.run(t, "import-switchover.yml", onlyNew, finish, consent).Want(t, 0)
	for _, h := range u.all.Databases() {
		member := server{h, "postgres"}
		member.awaitAnswer(t, selectLogicalSlots, "")
		member.awaitAnswer(t, `SELECT pg_read_file('patroni.dynamic.json') ~ '"slots"|pgrun_import'`, "f")
		member.wantNoLeftovers(t)
	}
}
