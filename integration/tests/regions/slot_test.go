//go:build integration

package regions

import (
	"path/filepath"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/regionlab"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestSlotAfterRegionFailover follows docs/slots.md while the source is still lost. The subscriber has read commits
// that the standby cluster never got, and its position is past the end of that cluster's WAL.
func TestSlotAfterRegionFailover(t *testing.T) {
	t.Parallel()
	config := lab.Config{Name: "regions-slot", Extras: lab.Extras{Stage: "former"}}
	r := regionlab.Start(t, config, "db1", "db4 db5")
	harness.WriteFile(t, filepath.Join(r.Dir, "group_vars", "postgres.yml"), outboxVars)
	r.Site(t).Want(t, 0)
	subscriber, source := fixturelab.StartExternalServer(t, r.Host("router")), r.Host("db1")
	harness.InApp(t, source, `CREATE ROLE cdc LOGIN REPLICATION PASSWORD 'cdc' IN ROLE pg_read_all_data;
GRANT CONNECT ON DATABASE app TO cdc; CREATE SCHEMA live;
CREATE TABLE live.outbox (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), at timestamptz DEFAULT clock_timestamp())`)
	subscribeToOutbox(t, subscriber, source, r.Databases()...)
	harness.AwaitAnswer(t, r.AwaitStandbyLeader(t, "milan"), "app", "SELECT count(*) FROM live.outbox", "1")

	heal := cutOffRegion(t, r, "paris")
	for range 5 {
		harness.SwitchWAL(t, source)
	}
	awaitOutbox(t, subscriber, source)
	harness.Exec(t, source, "systemctl", "stop", "patroni")
	r.Run(t, "region-failover.yml", "-l", "milan", "-e", "to=milan", "-e", "consent=milan").Want(t, 0)
	milan := r.Sides["milan"]
	harness.InApp(t, milan.Leader(t), "INSERT INTO live.outbox DEFAULT VALUES")
	r.Run(t, "status", "-l", "milan").Want(t, harness.ExitRefused).WantOutput(t, "slot-gap")

	subscriber.Run(t, "ALTER SUBSCRIPTION outbox DISABLE")
	r.Run(t, "site.yml", "-l", "milan", "-e", "{patroni: {slots: {outbox: {state: absent}}}}").Want(t, 0)
	r.Run(t, "site.yml", "-l", "milan").Want(t, 0)
	resubscribeToOutbox(t, subscriber, r.Databases()...)
	wantSameOutbox(t, subscriber, milan.Leader(t))

	heal.link()
	heal.ssh()
	r.Run(t, "region-rejoin.yml", "-e", "consent=paris").Want(t, 0)
	r.CheckFollows(t, "paris", "milan")
	r.Run(t, "switchover.yml", "-l", "milan").Want(t, 0)
	wantSameOutbox(t, subscriber, milan.Leader(t))
}

// wantSameOutbox checks that a new row arrives, and that the subscriber has no row that the primary lacks.
func wantSameOutbox(t *testing.T, subscriber fixturelab.ExternalServer, primary *lab.Host) {
	t.Helper()
	awaitOutbox(t, subscriber, primary)
	const ids = "SELECT id FROM live.outbox ORDER BY id"
	if got, want := subscriber.Run(t, ids), fixturelab.MustRunSQL(t, primary, "app", ids); got != want {
		t.Errorf("the subscriber has the rows\n%s\nbut the primary has\n%s", got, want)
	}
}
