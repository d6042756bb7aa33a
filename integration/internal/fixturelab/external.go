//go:build integration

package fixturelab

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const ExternalPort = "5440"

// ExternalServer is a server that pgrun does not manage. It publishes live.feed to the fixture, and subscribes to
// live.outbox.
type ExternalServer struct{ Host *lab.Host }

// StartExternalServer starts the server on a host that has the Debian release's PostgreSQL, next to any existing
// server. It then inserts two rows a second into live.feed, for at most two hours.
func StartExternalServer(t *testing.T, h *lab.Host) ExternalServer {
	t.Helper()
	harness.Exec(t, h, "sh", "-ec", `bin=/usr/lib/postgresql/$POSTGRES/bin
install -d -o postgres /srv/outside && cd /srv/outside
runuser -u postgres -- $bin/initdb --no-sync -A trust data
echo 'host all feeder samenet scram-sha-256' >>data/pg_hba.conf
systemd-run --unit=outside --uid=postgres --property=Type=notify $bin/postgres -D $PWD/data -p $0 -k $PWD -h '*' \
  -c wal_level=logical -c fsync=off -c wal_retrieve_retry_interval=1s -c wal_sender_timeout=10s`, ExternalPort)
	o := ExternalServer{h}
	o.Run(t, `CREATE ROLE feeder LOGIN REPLICATION PASSWORD 'feeder' IN ROLE pg_read_all_data;
CREATE SCHEMA live;
CREATE TABLE live.feed (id bigserial PRIMARY KEY, payload text NOT NULL DEFAULT md5(random()::text));
CREATE TABLE live.outbox (id uuid PRIMARY KEY, at timestamptz);
CREATE PUBLICATION feed FOR TABLE live.feed;`)
	harness.Exec(t, h, "systemd-run", "--unit=outside-feed", "--uid=postgres", "--property=RuntimeMaxSec=2h", "sh", "-c",
		`printf '%s\n' 'INSERT INTO live.feed DEFAULT VALUES \watch 0.5' | psql -Xq -h /srv/outside -p `+ExternalPort)
	return o
}

func (o ExternalServer) Query(ctx context.Context, script string) (string, error) {
	return RunSQL(ctx, o.Host, script, "-h", "/srv/outside", "-p", ExternalPort)
}

func (o ExternalServer) Run(t *testing.T, script string) string {
	t.Helper()
	out, err := o.Query(t.Context(), script)
	harness.Must(t, err)
	return out
}

// StartFeed creates the fixture's subscription, which receives rows from now on.
func (o ExternalServer) StartFeed(t *testing.T, primary *lab.Host) {
	t.Helper()
	MustRunSQL(t, primary, "app", fmt.Sprintf(`CREATE SUBSCRIPTION feed
CONNECTION 'host=%s port=%s dbname=postgres user=feeder password=feeder'
PUBLICATION feed`, o.Host.Address, ExternalPort))
	o.AwaitFeed(t, primary)
}

// AwaitFeed inserts a row at the publisher, and waits until each member has all rows up to that one, also in an index
// scan.
func (o ExternalServer) AwaitFeed(t *testing.T, members ...*lab.Host) {
	t.Helper()
	const rows = "SELECT count(*), md5(string_agg(payload, '' ORDER BY id)) FROM live.feed WHERE id <= "
	last := o.Run(t, "INSERT INTO live.feed DEFAULT VALUES RETURNING id")
	for _, h := range members {
		harness.Eventually(t, time.Minute, func(ctx context.Context) error {
			want, err := o.Query(ctx, rows+last)
			if err != nil {
				return err
			}
			got, err := RunSQL(ctx, h, rows+last+"; SET enable_seqscan = off; "+rows+last, "-d", "app")
			if err != nil {
				return err
			}
			if got != want+"\n"+want {
				return fmt.Errorf("live.feed has %q on %s (default plan, index scan), and %q at the publisher", got, h.Name, want)
			}
			return nil
		})
	}
}
