//go:build integration

package slow

import (
	"fmt"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/slowlab"
	"github.com/pgrun/pgrun/integration/lab"
)

const adoptionInventory = `all:
  vars:
    cluster: {name: shop, networks: [10.0.0.0/24], standby_of: "postgresql://%s", standby_reindex: true}
    patroni:
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
  hosts:
    db1: {ansible_host: 10.0.0.11}
  children: {etcd: {hosts: {db1: {}}}, postgres: {hosts: {db1: {}}}}
`

// staleIndexes each take a second to rebuild after the adoption.
const staleIndexes = `CREATE FUNCTION slowly(name text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS
  $$BEGIN PERFORM pg_sleep(1) WHERE current_setting('cluster_name') = 'shop'; RETURN name; END$$;
CREATE TABLE names AS SELECT 'a' COLLATE "de-x-icu" AS name;
DO $$BEGIN FOR i IN 1..25 LOOP CREATE INDEX ON names (slowly(name)); END LOOP; END$$;
UPDATE pg_collation SET collversion = '1.1' WHERE collname = 'de-x-icu'`

// largeCatalog keeps the census of a database busy for some seconds.
const largeCatalog = `CREATE UNLOGGED TABLE measured ();
CREATE OR REPLACE FUNCTION pg_catalog.pg_relation_size(regclass) RETURNS bigint LANGUAGE plpgsql AS
  $$BEGIN WHILE clock_timestamp() < now() + '%d s' LOOP END LOOP; RETURN 0; END$$`

type slowAdoption struct {
	*harness.Cluster
	source, member *lab.Host
}

// TestSlowAdoption throttles and freezes what only an adoption does. TestSlowRegions has the first copy.
func TestSlowAdoption(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "slow-adoption", Ready: true, Hosts: []string{"db1", "old"}})
	a := slowAdoption{c, c.Host("old"), c.Host("db1")}
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), fmt.Sprintf(adoptionInventory, a.source.Address)))
	a.startSource(t)
	w := harness.WriteTo(t, client.Endpoint{Password: "app", URI: fmt.Sprintf(
		"postgresql://app@%s,%s/app?target_session_attrs=read-write", a.source.Address, a.member.Address)}, "written")
	t.Run("frozen census", a.checkFrozenCensus)
	c.Site(t).Want(t, 0)
	t.Run("lag and census", a.checkLagAndCensus)
	t.Run("reindex", a.checkReindex)
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "slow adoption", 2*time.Minute)
}

func (a slowAdoption) startSource(t *testing.T) {
	password, err := a.Secret("replication")
	harness.Must(t, err)
	harness.Exec(t, a.source, "sh", "-ec", `rm -f /usr/sbin/policy-rc.d; pg_dropcluster --stop $0 main || true
pg_createcluster $0 main --locale=C.UTF-8 -o listen_addresses='*'
echo 'host replication,all all samenet scram-sha-256' >>/etc/postgresql/$0/main/pg_hba.conf
pg_ctlcluster $0 main start`, a.Postgres())
	harness.SQL(t, a.source, "SELECT pg_create_physical_replication_slot('standby_shop', true);"+
		"CREATE ROLE app LOGIN PASSWORD 'app'; CREATE ROLE replicator LOGIN REPLICATION PASSWORD '"+password+"'")
	harness.SQL(t, a.source, "CREATE DATABASE app OWNER app")
	harness.InApp(t, a.source, staleIndexes)
}

func (a slowAdoption) switchOver(t *testing.T, more ...string) *slowlab.Run {
	return slowlab.Start(t, append([]string{"region-switchover.yml", "-i", a.Inventory(), "-e", "to=shop"}, more...)...)
}

func (a slowAdoption) checkFrozenCensus(t *testing.T) {
	lockTable(t, a.source, "app", "pg_ts_dict")
	slowlab.Start(t, "site.yml", "-i", a.Inventory()).
		WantStandstill(t, 2, "catalog snapshot made no progress", "of the source waits for Lock")
}

func (a slowAdoption) checkLagAndCensus(t *testing.T) {
	const gauge, startup = "WAL to replay on shop", "^postgres: shop: startup"
	for database, seconds := range map[string]int{"large": 6, "larger": 25} { // further apart than the timeout
		harness.SQL(t, a.source, "CREATE DATABASE "+database)
		defer harness.SQL(t, a.source, "DROP DATABASE "+database+" (FORCE)")
		harness.Exec(t, a.source, "runuser", "-u", "postgres", "--", "psql", database, "-c",
			fmt.Sprintf(largeCatalog, seconds))
	}
	thaw := slowlab.Freeze(t, a.member, startup)
	harness.SQL(t, a.source, "CREATE TABLE bulk AS SELECT generate_series(1, 3000000); DROP TABLE bulk")
	a.switchOver(t).WantStandstill(t, harness.ExitRefused, gauge+" does not shrink")

	lift := slowlab.Starve(t, a.member, startup, 5*time.Millisecond)
	thaw()
	run := a.switchOver(t)
	run.AwaitOutlasted(t, gauge)
	lift()
	run.AwaitOutlasted(t, "catalog snapshot")
	run.Wait(t).Want(t, harness.ExitRefused).WantMentions(t, "is still running")
	harness.Exec(t, a.member, "grep", "larger", "/var/lib/pgrun/shop.adoption.census.json")
}

func (a slowAdoption) checkReindex(t *testing.T) {
	const gauge = "REINDEX in app"
	checkpoint := "checkpoint=" + harness.Exec(t, a.source, "sh", "-ec", `pg_ctlcluster $0 main stop
/usr/lib/postgresql/$0/bin/pg_controldata /var/lib/postgresql/$0/main | sed -n 's/Latest checkpoint location: *//p'`,
		a.Postgres())
	thaw := slowlab.Freeze(t, a.member, "^postgres: shop: .* REINDEX")
	a.switchOver(t, "-e", checkpoint).
		WantStandstill(t, 2, gauge+" made no progress", "a signal has stopped", "clients stay blocked")
	thaw()
	run := a.switchOver(t, "-e", checkpoint)
	run.AwaitOutlasted(t, gauge)
	run.Wait(t).Want(t, 0)
	harness.AwaitAnswer(t, a.member, "app", "SELECT count(*) FROM pg_collation WHERE collversion = '1.1'", "0")
}
