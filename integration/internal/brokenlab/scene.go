//go:build integration

package brokenlab

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// scene is the cluster during one row. The hosts have the roles that they had before the fault.
type scene struct {
	*harness.Cluster
	t                             *testing.T
	leader, replica, otherReplica *lab.Host
	balancer, backup              *lab.Host
	endpoint                      client.Endpoint // as pgrun connect prints it
	writesPort, readsPort         client.Endpoint // of the balancer
	acknowledged                  []int64
	sessions                      sessions
	strayTimeline                 string // as in the names of WAL files
	deadHost                      *lab.Host
	isHealed, mayWaitOut          bool
}

const clientTimeout = 3 * time.Second

// newScene finds the hosts, and writes the first rows through the balancer.
func newScene(t *testing.T, c *harness.Cluster) *scene {
	c.AwaitMembers(t, 30*time.Second)
	c.AwaitSyncReplica(t, "quorum_standby")
	s := &scene{
		Cluster: c, t: t, leader: c.Leader(t), balancer: c.Host("lb1"), backup: c.Host("backup1"),
		endpoint: c.PrintedEndpoint(t), writesPort: c.Endpoint(t, 5000), readsPort: c.Endpoint(t, 5001),
	}
	replicas := slices.DeleteFunc(c.Databases(), func(h *lab.Host) bool { return h == s.leader })
	s.replica, s.otherReplica = replicas[0], replicas[1]
	harness.AppSQL(t, s.leader, "SET ROLE app; CREATE TABLE IF NOT EXISTS acknowledged (id bigint PRIMARY KEY)")
	for range 5 {
		harness.Eventually(t, 10*time.Second, s.writeRow)
	}
	return s
}

func (s *scene) writeRow(ctx context.Context) error { return s.writeRowTo(ctx, s.endpoint) }

func (s *scene) writeRowTo(ctx context.Context, e client.Endpoint) error {
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	defer cancel()
	return e.Do(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		id := time.Now().UnixNano()
		if _, err := conn.Exec(ctx, "INSERT INTO acknowledged VALUES ($1)", id); err != nil {
			return fmt.Errorf("inserting a row: %w", err)
		}
		s.acknowledged = append(s.acknowledged, id)
		return nil
	})
}

func (s *scene) checkAcknowledgedRows() {
	stored := strings.Fields(harness.AppSQL(s.t, s.Leader(s.t), "SELECT id FROM acknowledged"))
	for _, id := range s.acknowledged {
		if !slices.Contains(stored, strconv.FormatInt(id, 10)) {
			s.t.Errorf("the acknowledged row %d is lost", id)
		}
	}
}

// awaitHealthy waits until status reports no fault, and then confirms that with the services.
func (s *scene) awaitHealthy() {
	harness.Eventually(s.t, 30*time.Second, func(context.Context) error {
		if r := s.run("status"); r.Code != 0 {
			time.Sleep(2 * time.Second) // leaves the processor to the recovery
			return fmt.Errorf("status exits with %d:\n%s%s", r.Code, r.Stdout, r.Stderr)
		}
		return nil
	})
	s.AwaitMembers(s.t, 30*time.Second)
	harness.Eventually(s.t, 10*time.Second, s.writeRow)
	harness.AwaitAnswer(s.t, s.Leader(s.t), "postgres",
		"SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'", "0")
}

func (s *scene) run(args ...string) harness.Result {
	return harness.Run(s.t, append(args, "-i", s.Inventory())...)
}

// shellPrelude defines what the rows' scripts share. save and discard keep a copy of a path for the undo, and restore
// puts it back.
const shellPrelude = `cd /
bin=$(echo /usr/lib/postgresql/*/bin)
version=$(basename ${bin%/bin})
data=/var/lib/postgresql/$version/production wal=/srv/wal/$version/production
as_postgres() { runuser -u postgres -- "$@"; }
sql() { as_postgres psql -XAtqc "$1"; }
etcdctl() {
  command etcdctl --endpoints=https://127.0.0.1:2379 --cacert=/etc/ssl/pgrun/ca.crt \
    --cert=/etc/ssl/pgrun/pgrun.crt --key=/etc/ssl/pgrun/pgrun.key "$@"
}
haproxy_cli() {
  perl -MIO::Socket::UNIX -e '$s = IO::Socket::UNIX->new("/run/haproxy/admin.sock");
    print $s "@ARGV\n"; print <$s>' "$1"
}
damage() { yes | head -c 200 | dd of="$1" bs=1 seek="$2" conv=notrunc; }
save() { mkdir -p /own/saved; rm -rf "/own/saved$1"; cp --archive --parents "$1" /own/saved; }
discard() { save "$1"; rm -r "$1"; }
restore() { test -e "/own/saved$1"; rm -rf "$1"; mv "/own/saved$1" "$1"; }
`

// shell runs a script as root.
func (s *scene) shell(h *lab.Host, script string) string {
	s.t.Helper()
	return harness.Exec(s.t, h, "sh", "-ec", shellPrelude+script)
}

// awaitShell repeats a script until it succeeds.
func (s *scene) awaitShell(h *lab.Host, script string) {
	s.t.Helper()
	harness.Eventually(s.t, 15*time.Second, func(ctx context.Context) error {
		_, err := h.Exec(ctx, "sh", "-ec", shellPrelude+script)
		return err
	})
}

// watchLogs returns a script that succeeds once journald or PostgreSQL's log has a new line with the text.
func (s *scene) watchLogs(h *lab.Host, text string) string {
	count := "{ journalctl -o cat; cat /var/log/postgresql/*; } | grep -aiF '" + text + "' | wc -l"
	return "test $(" + count + ") -gt " + s.shell(h, count)
}

// provokeLog runs a script, and waits until the host logs the text.
func (s *scene) provokeLog(h *lab.Host, script, text string) {
	s.t.Helper()
	logged := s.watchLogs(h, text)
	s.shell(h, script)
	s.awaitShell(h, logged)
}

// switchWAL completes a WAL segment and returns its name.
func (s *scene) switchWAL() string { return harness.SwitchWAL(s.t, s.Leader(s.t)) }

func (s *scene) awaitArchiveFailure() {
	s.switchWAL()
	harness.AwaitAnswer(s.t, s.leader, "postgres",
		"SELECT last_failed_time > coalesce(last_archived_time, '-infinity') FROM pg_stat_archiver", "t")
}

// recloneReplica has Patroni clone the replica again.
func (s *scene) recloneReplica() {
	s.shell(s.replica, `systemctl stop patroni
! as_postgres $bin/pg_ctl status -D $data || as_postgres $bin/pg_ctl stop -D $data -m immediate
rm -rf $data $wal/*
systemctl start patroni`)
}
