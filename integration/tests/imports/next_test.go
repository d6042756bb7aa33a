//go:build integration

package imports

import (
	"path/filepath"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestImportOf19 builds one member on PostgreSQL 19, and fills it from a plain server of that version.
func TestImportOf19(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{
		Name: "import-19", Release: "forky", Extras: lab.Extras{Stage: "next"}, Hosts: []string{"db1", "old", "app"},
	})
	m := migration{Cluster: c, source: server{c.Host("old"), "postgres"}}
	harness.Exec(t, m.source.Host, "sh", "-ec", `pg_createcluster 19 main -o listen_addresses='*' -o wal_level=logical
echo host all all samenet scram-sha-256 >>/etc/postgresql/19/main/pg_hba.conf
pg_ctlcluster 19 main start`)
	harness.SQL(t, m.source.Host, "CREATE ROLE app LOGIN PASSWORD '"+appPassword+"'; CREATE ROLE importer LOGIN "+
		"REPLICATION PASSWORD $$"+importerPassword+"$$ IN ROLE app, pg_monitor, pg_signal_backend, pg_create_subscription")
	harness.SQL(t, m.source.Host, "CREATE DATABASE app OWNER app")
	m.source.load(t, "small", "clients")
	harness.Run(t, "init", filepath.Join(t.TempDir(), "shop.yml"), "--topology", "bare-minimum",
		"--hosts", "db1="+c.Hosts[0].Address.String()+",db2="+c.Hosts[2].Address.String()+
			",vote1="+c.Hosts[2].Address.Next().String(),
		"--from", "postgresql://app:"+appPassword+"@"+m.source.Address.String()+"/app").
		Want(t, 0).WantMentions(t, "PostgreSQL 19", "import.yml")

	m.writeSecret(t, "app", appPassword)
	m.writeSecret(t, "importer", importerPassword)
	harness.Must(t, m.Describe(t.Context(), harness.Binary(t), threeMembers))
	m.RewriteInventory(t, ", db2: {}, db3: {}", "",
		"    db2: {ansible_host: 10.0.0.12}\n    db3: {ansible_host: 10.0.0.13}\n", "")
	m.Site(t).Want(t, 0)
	m.run(t, "import.yml", m.from(), keyless).Want(t, 0)
	w := startWorkload(t, m.routes())
	m.run(t, "import-switchover.yml", consent).Want(t, 0)
	w.finish(t, "an import's switchover", maxOutage, atSource, atCluster)
	w.wantRows(t, m.leader(t), m.source)
	m.run(t, "import-switchover.yml", finish, consent).Want(t, 0)
	m.leader(t).wantNoLeftovers(t)
	m.run(t, "status").Want(t, 0)
}
