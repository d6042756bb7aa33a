//go:build integration

package integration

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// TestMajorUpgradeOfTwo upgrades two members, of which none is kept, whose commits must wait for a standby. Its
// pg_cron lies in a schema that the newer version's script refuses, and its ICU is older than that of the new version.
func TestMajorUpgradeOfTwo(t *testing.T) {
	t.Parallel()
	c := hosts(t, lab.Config{Name: "major-two", Ready: true, Hosts: []string{"db1", "db2", "vote1"}})
	from, err := c.OfferFormerPostgres(t.Context())
	must(t, err)
	u := &upgrading{cluster: c, name: "minimum", from: from, to: c.Postgres()}
	must(t, c.Describe(t.Context(), binary(t), string(read(t, "../playbooks/examples/bare-minimum.yml"))))
	describe := func(major string) {
		u.wants(t, major)
		write(t, c.Dir+"/group_vars/postgres.yml", `patroni:
  {synchronous_mode: "on", synchronous_mode_strict: true, icu_locale: de-DE}
postgres:
  packages: [postgresql-`+major+`-cron]
  parameters: {shared_preload_libraries: [pg_stat_statements, pg_cron], cron.database_name: app}
`)
	}
	describe(u.from)
	c.site(t).want(t, 0)
	u.app(t, c.leader(t), "CREATE EXTENSION pg_cron; SELECT cron.schedule('nightly', '0 3 * * *', 'SELECT 1')")
	e := c.shown(t)
	e.Patience = 0
	describe(u.to)
	pgrun(t, "status", "-i", c.Inventory()).says(t, "run major-upgrade.yml")
	pgrun(t, "rolling-upgrade.yml", "-i", c.Inventory()).want(t, gateRefused).says(t, "major-upgrade.yml")
	u.run(t, "--check").want(t, wouldChange)

	full := c.Host("db2")
	on(t, full, "sh", "-c",
		"mkdir -p /var/lib/postgresql/$0 && mount -t tmpfs -o size=64m small /var/lib/postgresql/$0", u.to)
	u.run(t).want(t, gateRefused).says(t, "make room").says(t, "same file system")
	on(t, full, "sh", "-c", "umount /var/lib/postgresql/$0 && rmdir /var/lib/postgresql/$0", u.to)

	w := writeTo(t, e, "two")
	r := u.run(t).want(t, 0).says(t, "upgraded PostgreSQL from").says(t, "another version of its collation")
	u.logGap(t, r)
	w.flows(t, time.Minute)
	w.end(t, "major upgrade of two members", upgradeGap)
	if strings.Contains(r.stdout, "copied anew") {
		t.Error("the replica has not linked its files")
	}
	// The one row is that whose commit waited.
	followed := sql(t, u.replica(t), "SELECT pg_postmaster_start_time()")
	alone := "SELECT count(*) FROM two WHERE at BETWEEN pg_postmaster_start_time() AND '" + followed + "'"
	if got := u.app(t, c.leader(t), alone); got != "0" && got != "1" {
		t.Errorf("%s rows were acknowledged without a standby", got)
	}
	if got := on(t, c.leader(t), "cat", "/var/lib/postgresql/"+u.to+"/minimum/postgresql.auto.conf"); strings.Contains(
		got, "synchronous_standby_names") {
		t.Errorf("Patroni's choice of standbys is overruled: %s", got)
	}
	// The owner of app may create in the schema of pg_cron, which cannot move.
	r.says(t, "keeps its version: the script of the extension pg_cron runs as a superuser")
	const outdated = "SELECT name FROM pg_available_extensions WHERE installed_version <> default_version"
	if got := u.app(t, c.leader(t), outdated); got != "pg_cron" {
		t.Errorf("outdated extensions: %q", got)
	}
	u.app(t, c.leader(t), "ALTER EXTENSION pg_cron UPDATE")
	jobs := u.app(t, c.leader(t), `SELECT jobname, installed_version = default_version
  FROM cron.job, pg_available_extensions WHERE name = 'pg_cron'`)
	if !strings.HasSuffix(jobs, "nightly|t") {
		t.Errorf("the job, and whether pg_cron is updated: %s", jobs)
	}
	c.whole(t, time.Minute)
	c.site(t).unchanged(t, len(c.Hosts))
}
