//go:build integration

package regions

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestAdoptionWithABrokenIndex adopts a source with another ICU version, and with a unique index that has duplicates
// under glibc's collation. Clients stay blocked until the duplicates are removed.
func TestAdoptionWithABrokenIndex(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "reindex", Ready: true, Hosts: []string{"db1", "old"}})
	a := adoption{Cluster: c, old: c.Host("old")}
	db1 := c.Host("db1")
	fixturelab.PrepareHosts(t, a.old, db1)
	harness.Exec(t, a.old, "sh", "-ec", `rm -f /usr/sbin/policy-rc.d; pg_dropcluster --stop $0 main || true
pg_createcluster $0 main -o listen_addresses='*' --start`, c.Postgres())
	fixturelab.MustRunSQL(t, a.old, "postgres", `CREATE ROLE app LOGIN PASSWORD 'app';
CREATE DATABASE app TEMPLATE template0 ENCODING 'UTF8' LOCALE 'C';
\connect app
CREATE TABLE names (name text, german text COLLATE "de-x-icu" UNIQUE);
CREATE UNIQUE INDEX folded ON names (lower(name));
INSERT INTO names VALUES (U&'\00C5', 'a'), (U&'\00E5', 'B');
UPDATE pg_collation SET collversion = '1.1' WHERE collname = 'de-x-icu';
UPDATE pg_database SET datcollate = 'sv_SE.UTF-8', datctype = 'sv_SE.UTF-8' WHERE datname = 'app';`)
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), fmt.Sprintf(`all:
  vars:
    cluster: {name: shop, standby_of: "postgresql://%s"}
    patroni:
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
  hosts: {db1: {ansible_host: %s}}
  children: {etcd: {hosts: {db1: {}}}, postgres: {hosts: {db1: {}}}}
`, a.old.Address, db1.Address)))
	admitStandby(t, c, a.old, harness.Run(t, "site.yml", "-i", c.Inventory()).Want(t, harness.ExitRefused))
	key := findAdvice(t, harness.Run(t, "site.yml", "-i", c.Inventory()).Want(t, harness.ExitRefused).
		WantMentions(t, "de-x-icu (version 1.1, here", "default (version unknown, here"), `standby_reindex: \w+`)
	harness.Exec(t, a.old, "pg_ctlcluster", c.Postgres(), "main", "stop")
	a.switchOver(t, a.checkpointFlag(t)).Want(t, harness.ExitRefused).WantMentions(t, "sorts differently")
	harness.WriteFile(t, c.Inventory(), strings.Replace(string(harness.ReadFile(t, c.Inventory())), "standby_of:",
		key+", standby_of:", 1))

	machine := client.Machine{Container: a.old.Container(), Password: "app"}
	app := client.Printed{Psql: fmt.Sprintf("psql postgresql://app@%s/app", db1.Address)}
	a.switchOver(t, a.checkpointFlag(t)).Want(t, 2).WantMentions(t, `unique index "folded"`, "clients stay blocked")
	if _, err := machine.Psql(t.Context(), app, "SELECT 1"); !strings.Contains(fmt.Sprint(err), "pg_hba.conf") {
		t.Errorf("a client was not blocked while an index is corrupt: %v", err)
	}
	harness.Run(t, "site.yml", "-i", c.Inventory()).Want(t, harness.ExitRefused)
	harness.InApp(t, db1, "DELETE FROM names WHERE german = 'B'")
	a.switchOver(t, a.checkpointFlag(t)).Want(t, 0)
	const stale = "SELECT count(*) FROM pg_collation WHERE collversion <> pg_collation_actual_version(oid)"
	if got, err := machine.Psql(t.Context(), app, stale); got != "0" {
		t.Errorf("collations with another version: %q (%v)", got, err)
	}
	c.Site(t).WantUnchanged(t, 1)
}
