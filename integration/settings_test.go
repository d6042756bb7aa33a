//go:build integration

package integration

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// TestEverydaySettings gives a running cluster pg_cron as the manual says, and settings that pg_settings does not show.
func TestEverydaySettings(t *testing.T) {
	t.Parallel()
	c := hosts(t, lab.Config{Name: "settings", Ready: true, Hosts: []string{"db1", "db2"}})
	c.site(t).want(t, 0)
	overlay := c.overlay(t, `postgres:
  packages: [postgresql-`+c.Postgres()+`-cron]
  parameters:
    shared_preload_libraries: [pg_stat_statements, pg_cron]
    cron.database_name: app
    cron.use_background_workers: on
    app.tenant: shop
    search_path: [$user, Shop, public]
    archive_cleanup_command: /bin/true
  databases: [{name: app, owner: app, extensions: [pg_cron]}]`)
	c.site(t, "-i", overlay, "--no-restart").want(t, 0).says(t, "run site.yml again after the restarts")
	c.site(t, "-i", overlay).want(t, 0)
	c.site(t, "-i", overlay).unchanged(t, len(c.Hosts))
	for _, h := range c.Databases() {
		const want = `shop|"$user","Shop",public`
		if got := sql(t, h, "SELECT current_setting('app.tenant'), current_setting('search_path')"); got != want {
			t.Errorf("%s runs with %s", h.Name, got)
		}
	}
	leader := c.leader(t)
	inApp(t, leader, "SELECT cron.schedule('1 seconds', 'SELECT 1')")
	eventually(t, 30*time.Second, func(context.Context) error {
		if inApp(t, leader, "SELECT count(*) > 0 FROM cron.job_run_details WHERE status = 'succeeded'") != "t" {
			return errors.New("no job has succeeded: " + inApp(t, leader, "SELECT return_message FROM cron.job_run_details"))
		}
		return nil
	})
}

// TestUncreatableIsRefused declares what the leader could not create. The checks refuse it, and their advice works.
func TestUncreatableIsRefused(t *testing.T) {
	t.Parallel()
	c := hosts(t, lab.Config{Name: "uncreatable", Ready: true, Hosts: []string{"db1"}})
	c.site(t, "-i", c.overlay(t, "postgres: {parameters: {wal_level: logical}}")).want(t, 0)
	const slot = "patroni: {slots: {cdc: {database: app, plugin: wal2json}}}\n"
	pack := "postgresql-" + c.Postgres() + "-wal2json"
	for vars, want := range map[string]string{
		"postgres: {databases: [{name: czech, icu_locale: cz-CZ}]}":                             "ICU has no language cz",
		"postgres: {databases: [{name: hot, tablespace: ssd}]}":                                 "the tablespace ssd",
		"patroni: {slots: {cdc: {database: ap}}}\npostgres: {parameters: {wal_level: logical}}": "names the database ap,",
		slot + "postgres: {parameters: {wal_level: logical}}":                                   pack,
	} {
		if changes := c.site(t, "-i", c.overlay(t, vars)).want(t, gateRefused).says(t, want).changes(); len(changes) > 0 {
			t.Errorf("%s: the refused run changed %q", vars, changes)
		}
	}
	mended := c.overlay(t, slot+`postgres:
  packages: [`+pack+`]
  parameters: {wal_level: logical, output_plugin_libraries: [pgoutput, test_decoding, wal2json]}
  databases: [{name: app, owner: app}, {name: czech, icu_locale: cs-CZ}]`)
	pgrun(t, "status", "-i", c.Inventory(), "-i", mended).says(t, "lacks the permanent slot cdc")
	c.site(t, "-i", mended).want(t, 0)
	c.site(t, "-i", mended).unchanged(t, 1)
	if got := sql(t, c.leader(t), "SELECT plugin FROM pg_replication_slots"); got != "wal2json" {
		t.Errorf("the slot has the plugin %q", got)
	}
}
