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

// outboxVars is the overlay that a cluster needs for subscribeToOutbox.
const outboxVars = "postgres: {parameters: {wal_level: logical}}\npatroni: {slots: {outbox: {database: app}}}\n"

func outboxConnection(servers []*lab.Host) string {
	var addresses []string
	for _, h := range servers {
		addresses = append(addresses, h.Address.String())
	}
	return "host=" + strings.Join(addresses, ",") + " dbname=app user=cdc password=cdc " +
		"target_session_attrs=read-write connect_timeout=3 tcp_user_timeout=10000"
}

// subscribeToOutbox creates the fixture's publication and the logical slot outbox, and subscribes to whichever server
// accepts writes. Each row in by_psql and by_pgx adds a row to live.outbox, so call it before writing to those tables.
func subscribeToOutbox(t *testing.T, o fixturelab.ExternalServer, primary *lab.Host, servers ...*lab.Host) {
	t.Helper()
	// A permanent slot is older than the publication, and pgoutput cannot decode the WAL between the two.
	fixturelab.MustRunSQL(t, primary, "app", `CREATE PUBLICATION outbox FOR TABLE live.outbox;
SELECT pg_replication_slot_advance(slot_name, pg_current_wal_lsn())
FROM pg_replication_slots WHERE slot_name = 'outbox';
SELECT pg_create_logical_replication_slot('outbox', 'pgoutput')
WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = 'outbox');`)
	o.Run(t, "CREATE SUBSCRIPTION outbox CONNECTION '"+outboxConnection(servers)+
		"' PUBLICATION outbox WITH (create_slot = false)")
	awaitOutbox(t, o, primary)
}

// resubscribeToOutbox copies live.outbox again, as a subscriber must after its slot was lost. The slot must have been
// recreated.
func resubscribeToOutbox(t *testing.T, o fixturelab.ExternalServer, servers ...*lab.Host) {
	t.Helper()
	o.Run(t, `ALTER SUBSCRIPTION outbox DISABLE; ALTER SUBSCRIPTION outbox SET (slot_name = NONE);
DROP SUBSCRIPTION outbox; TRUNCATE live.outbox;
CREATE SUBSCRIPTION outbox CONNECTION '`+outboxConnection(servers)+`' PUBLICATION outbox WITH (create_slot = false)`)
}

// recreateOutboxSlot follows docs/slots.md for a cluster that went back in time.
func (j *journey) recreateOutboxSlot(t *testing.T, side string) {
	t.Helper()
	const slot = " FROM pg_replication_slots WHERE slot_name = 'outbox'"
	c := j.Sides[side]
	t.Logf("the slot is %s bytes ahead of the WAL",
		harness.SQL(t, c.Leader(t), "SELECT confirmed_flush_lsn - pg_current_wal_lsn()"+slot))
	j.Run(t, "status").Want(t, harness.ExitRefused).WantOutput(t, "slot-gap")
	j.external.Run(t, "ALTER SUBSCRIPTION outbox DISABLE")
	j.Run(t, "site.yml", "-e", "{patroni: {slots: {outbox: {state: absent}}}}").Want(t, 0)
	for _, h := range c.Databases() {
		harness.AwaitAnswer(t, h, "app", "SELECT count(*)"+slot, "0")
	}
	j.Site(t).Want(t, 0)
}

// awaitOutbox inserts a row, and waits until the subscriber has every row of the primary.
func awaitOutbox(t *testing.T, o fixturelab.ExternalServer, primary *lab.Host) {
	t.Helper()
	awaitTableSync(t, o)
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

// awaitTableSync waits for the end of the subscriber's first copy. Until then, rows arrive through a slot of that copy,
// and prove nothing about the slot outbox.
func awaitTableSync(t *testing.T, o fixturelab.ExternalServer) {
	t.Helper()
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		state, err := o.Query(ctx, "SELECT srsubstate FROM pg_subscription_rel")
		if err != nil {
			return err
		}
		if state != "r" {
			return fmt.Errorf("the subscriber's table is in the state %q", state)
		}
		return nil
	})
}
