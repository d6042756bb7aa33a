//go:build integration

package settings

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestEverydaySettings adds pg_cron to a running cluster as the manual describes, along with settings that pg_settings
// does not show.
func TestEverydaySettings(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "settings", Ready: true, Hosts: []string{"db1", "db2"}})
	c.Site(t).Want(t, 0)
	overlay := c.Overlay(t, `postgres:
  packages: [postgresql-`+c.Postgres()+`-cron]
  parameters:
    shared_preload_libraries: [pg_stat_statements, pg_cron]
    cron.database_name: app
    cron.use_background_workers: on
    app.tenant: shop
    search_path: [$user, Shop, public]
    archive_cleanup_command: /bin/true
  databases: [{name: app, owner: app, extensions: [pg_cron]}]`)
	c.Site(t, "-i", overlay, "--no-restart").Want(t, 0).WantOutput(t, "run site.yml again after the restarts")
	c.Site(t, "-i", overlay).Want(t, 0)
	c.Site(t, "-i", overlay).WantUnchanged(t, len(c.Hosts))
	for _, h := range c.Databases() {
		const want = `shop|"$user","Shop",public`
		if got := harness.SQL(t, h, "SELECT current_setting('app.tenant'), current_setting('search_path')"); got != want {
			t.Errorf("%s runs with %s", h.Name, got)
		}
	}
	leader := c.Leader(t)
	harness.InApp(t, leader, "SELECT cron.schedule('1 seconds', 'SELECT 1')")
	harness.Eventually(t, 30*time.Second, func(context.Context) error {
		if harness.InApp(t, leader, "SELECT count(*) > 0 FROM cron.job_run_details WHERE status = 'succeeded'") != "t" {
			return errors.New("no job has succeeded: " + harness.InApp(t, leader,
				"SELECT return_message FROM cron.job_run_details"))
		}
		return nil
	})
}

// TestUncreatableIsRefused declares objects that the leader could not create. The checks must refuse them, and their
// advice must work.
func TestUncreatableIsRefused(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "uncreatable", Ready: true, Hosts: []string{"db1"}})
	c.Site(t, "-i", c.Overlay(t, "postgres: {parameters: {wal_level: logical}}")).Want(t, 0)
	const slot = "patroni: {slots: {cdc: {database: app, plugin: wal2json}}}\n"
	pack := "postgresql-" + c.Postgres() + "-wal2json"
	for vars, want := range map[string]string{
		"postgres: {databases: [{name: czech, icu_locale: cz-CZ}]}":                             "ICU has no language cz",
		"postgres: {databases: [{name: hot, tablespace: ssd}]}":                                 "the tablespace ssd",
		"patroni: {slots: {cdc: {database: ap}}}\npostgres: {parameters: {wal_level: logical}}": "names the database ap,",
		slot + "postgres: {parameters: {wal_level: logical}}":                                   pack,
	} {
		if changes := c.Site(t, "-i", c.Overlay(t, vars)).Want(t, harness.ExitRefused).WantOutput(t,
			want).Changes(); len(changes) > 0 {
			t.Errorf("%s: the refused run changed %q", vars, changes)
		}
	}
	corrected := c.Overlay(t, slot+`postgres:
  packages: [`+pack+`]
  parameters: {wal_level: logical, output_plugin_libraries: [pgoutput, test_decoding, wal2json]}
  databases: [{name: app, owner: app}, {name: czech, icu_locale: cs-CZ}]`)
	harness.Run(t, "status", "-i", c.Inventory(), "-i", corrected).WantOutput(t, "lacks the permanent slot cdc")
	c.Site(t, "-i", corrected).Want(t, 0)
	c.Site(t, "-i", corrected).WantUnchanged(t, 1)
	if got := harness.SQL(t, c.Leader(t), "SELECT plugin FROM pg_replication_slots"); got != "wal2json" {
		t.Errorf("the slot has the plugin %q", got)
	}
}
