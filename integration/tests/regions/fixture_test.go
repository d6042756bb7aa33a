//go:build integration

package regions

import (
	"testing"

	"github.com/pgrun/pgrun/integration/internal/fixture"
	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// loadFixtureExtensions adds pg_cron, pgvector and PostGIS, which the image stage "fixture" includes.
func loadFixtureExtensions(t *testing.T, primary *lab.Host) {
	t.Helper()
	fixturelab.MustRunSQL(t, primary, "app", fixture.Extensions)
}

// checkFixtureExtensions checks that pgvector and PostGIS queries work on each member, and that the primary runs
// pg_cron's jobs.
func checkFixtureExtensions(t *testing.T, primary *lab.Host, members ...*lab.Host) {
	t.Helper()
	fixturelab.WantAnswerOnEach(t, members, "app",
		`SELECT id FROM shop.embeddings ORDER BY embedding <-> '[91,0,0]' LIMIT 1;
SELECT count(*) FROM shop.stores WHERE ST_DWithin(place, ST_Point(5, 5, 4326), 1)`, "91\n5")
	harness.AwaitAnswer(t, primary, "app", "SELECT count(*) > 0 FROM live.ticks WHERE server_start = "+
		"pg_postmaster_start_time()",
		"t")
}
