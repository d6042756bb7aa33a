//go:build integration

package regions

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/fixture"
	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// outboxVars are what a cluster of pgrun needs for subscribe, as an overlay.
const outboxVars = "postgres: {parameters: {wal_level: logical}}\npatroni: {slots: {outbox: {database: app}}}\n"

func outboxConnection(servers []*lab.Host) string {
	var addresses []string
	for _, h := range servers {
		addresses = append(addresses, h.Address.String())
	}
	return "host=" + strings.Join(addresses, ",") + " dbname=app user=cdc password=cdc " +
		"target_session_attrs=read-write connect_timeout=3 tcp_user_timeout=10000"
}

// subscribeToOutbox creates the fixture's publication and the logical slot outbox, and reads it from whichever of the
// servers accepts writes. Each row of the tables by_psql and by_pgx adds one to live.outbox: call it before they are
// written.
func subscribeToOutbox(t *testing.T, o fixturelab.ExternalServer, primary *lab.Host, servers ...*lab.Host) {
	t.Helper()
	// A permanent slot is older than the publication, and pgoutput cannot decode what lies between them.
	fixturelab.MustRunSQL(t, primary, "app", `CREATE PUBLICATION outbox FOR TABLE live.outbox;
SELECT pg_replication_slot_advance(slot_name, pg_current_wal_lsn())
FROM pg_replication_slots WHERE slot_name = 'outbox';
SELECT pg_create_logical_replication_slot('outbox', 'pgoutput')
WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = 'outbox');`)
	o.Run(t, "CREATE SUBSCRIPTION outbox CONNECTION '"+outboxConnection(servers)+
		"' PUBLICATION outbox WITH (create_slot = false)")
	awaitOutbox(t, o, primary)
}

// resubscribeToOutbox copies live.outbox anew, as a subscriber must whose slot was lost. The slot has to be there
// again.
func resubscribeToOutbox(t *testing.T, o fixturelab.ExternalServer, servers ...*lab.Host) {
	t.Helper()
	o.Run(t, `ALTER SUBSCRIPTION outbox DISABLE; ALTER SUBSCRIPTION outbox SET (slot_name = NONE);
DROP SUBSCRIPTION outbox; TRUNCATE live.outbox;
CREATE SUBSCRIPTION outbox CONNECTION '`+outboxConnection(servers)+`' PUBLICATION outbox WITH (create_slot = false)`)
}

// awaitOutbox expects at the subscriber every row that the primary has now, and a later one.
func awaitOutbox(t *testing.T, o fixturelab.ExternalServer, primary *lab.Host) {
	t.Helper()
	const ids = "SELECT id FROM live.outbox"
	want := strings.Fields(fixturelab.MustRunSQL(t, primary, "app", "INSERT INTO live.outbox DEFAULT VALUES; "+ids))
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		got, err := o.Query(ctx, ids)
		if err != nil {
			return err
		}
		if missing := len(fixture.Missing(want, strings.Fields(got))); missing > 0 {
			return fmt.Errorf("the subscriber lacks %d of %d rows of live.outbox", missing, len(want))
		}
		return nil
	})
}
