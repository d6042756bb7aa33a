//go:build integration

package upgrades

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/upgradelab"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestMajorUpgradeOfTwo upgrades two members in strict synchronous mode, without a rollback replica. pg_cron is in a
// schema where its update script is not allowed to run, and the new version uses a newer ICU.
func TestMajorUpgradeOfTwo(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "major-two", Ready: true, Hosts: []string{"db1", "db2", "vote1"}})
	from, err := c.OfferFormerPostgres(t.Context())
	harness.Must(t, err)
	u := &upgradelab.Upgrade{Cluster: c, ClusterName: "minimum", From: from, To: c.Postgres()}
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.ReadExample(t, "bare-minimum")))
	describe := func(major string) {
		u.SetVersion(t, major)
		harness.WriteFile(t, c.Dir+"/group_vars/postgres.yml", `patroni:
  {synchronous_mode: "on", synchronous_mode_strict: true, icu_locale: de-DE}
postgres:
  packages: [postgresql-`+major+`-cron]
  parameters: {shared_preload_libraries: [pg_stat_statements, pg_cron], cron.database_name: app}
`)
	}
	describe(u.From)
	c.Site(t).Want(t, 0)
	u.AppSQL(t, c.Leader(t), "CREATE EXTENSION pg_cron; SELECT cron.schedule('nightly', '0 3 * * *', 'SELECT 1')")
	e := c.PrintedEndpoint(t)
	e.Patience = 0
	describe(u.To)
	harness.Run(t, "status", "-i", c.Inventory()).
		WantMentions(t, "run `pgrun major-upgrade.yml -e consent=minimum -i ", "can write yes")
	harness.Run(t, "rolling-upgrade.yml", "-i", c.Inventory()).Want(t, harness.ExitRefused).WantOutput(t,
		"major-upgrade.yml")
	u.Run(t, "--check").Want(t, harness.ExitWouldChange)

	full := c.Host("db2")
	harness.Exec(t, full, "sh", "-c",
		"mkdir -p /var/lib/postgresql/$0 && mount -t tmpfs -o size=64m small /var/lib/postgresql/$0", u.To)
	u.Run(t).Want(t, harness.ExitRefused).WantOutput(t, "free up space").WantOutput(t, "same file system")
	harness.Exec(t, full, "sh", "-c", "umount /var/lib/postgresql/$0 && rmdir /var/lib/postgresql/$0", u.To)

	w := harness.WriteTo(t, e, "two")
	r := u.Run(t).Want(t, 0).WantOutput(t, "upgraded PostgreSQL from").WantOutput(t,
		"another release of ICU than the indexes were built with, so the upgrade rebuilds 1 index")
	u.LogGap(t, r)
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "major upgrade of two members", upgradelab.MaxGap)
	if strings.Contains(r.Stdout, "reinitialized") {
		t.Error("the replica has not linked its files")
	}
	// One row is allowed: its commit was waiting for the replica.
	followed := harness.SQL(t, u.Replica(t), "SELECT pg_postmaster_start_time()")
	alone := "SELECT count(*) FROM two WHERE at BETWEEN pg_postmaster_start_time() AND '" + followed + "'"
	if got := u.AppSQL(t, c.Leader(t), alone); got != "0" && got != "1" {
		t.Errorf("%s rows were acknowledged without a synchronous replica", got)
	}
	if got := harness.Exec(t, c.Leader(t), "cat", "/var/lib/postgresql/"+u.To+
		"/minimum/postgresql.auto.conf"); strings.Contains(
		got, "synchronous_standby_names") {
		t.Errorf("postgresql.auto.conf overrides Patroni's synchronous_standby_names: %s", got)
	}
	// The owner of app may create objects in pg_cron's schema, and pg_cron is not relocatable.
	r.WantOutput(t, "keeps its version: the script of extension").WantOutput(t, "cannot run safely")
	const outdated = "SELECT name FROM pg_available_extensions WHERE installed_version <> default_version"
	if got := u.AppSQL(t, c.Leader(t), outdated); got != "pg_cron" {
		t.Errorf("outdated extensions: %q", got)
	}
	u.AppSQL(t, c.Leader(t), "ALTER EXTENSION pg_cron UPDATE")
	jobs := u.AppSQL(t, c.Leader(t), `SELECT jobname, installed_version = default_version
  FROM cron.job, pg_available_extensions WHERE name = 'pg_cron'`)
	if !strings.HasSuffix(jobs, "nightly|t") {
		t.Errorf("the job, and whether pg_cron is updated: %s", jobs)
	}
	c.AwaitMembers(t, time.Minute)
	c.Site(t).WantUnchanged(t, len(c.Hosts))
}
