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
