//go:build integration

package clients

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestClients checks logins on every port, a copy with an extension, and which replicas get readers.
func TestClients(t *testing.T) {
	t.Parallel()
	c := startClientLab(t, lab.Config{Name: "clients", Ready: true,
		Hosts: []string{"db1", "db2", "db3", "lb1", "backup1"}})
	flags := c.checkLogins(t, "packages: [postgresql-"+c.Postgres()+"-pgvector]\n"+
		"      parameters: {max_standby_streaming_delay: 15min}")
	leader := c.Leader(t)
	t.Run("a copy has the extensions", func(t *testing.T) {
		harness.InApp(t, leader, "CREATE EXTENSION vector; CREATE TABLE points AS SELECT '[1,2]'::vector")
		harness.Run(t, append([]string{"restore-copy.yml", "-e", "latest=true", "-i", c.Inventory()}, flags...)...).Want(t, 0)
		dump := harness.Exec(t, c.Host("backup1"), "runuser", "-u", "postgres", "--",
			"pg_dump", "-h", "/var/lib/pgbackrest/copy", "app")
		if !strings.Contains(dump, "[1,2]") {
			t.Error(dump)
		}
	})
	harness.SQL(t, leader, "GRANT pg_read_all_settings TO app")
	replicas := slices.DeleteFunc(c.Databases(), func(h *lab.Host) bool { return h == leader })
	t.Run("lag", func(t *testing.T) { c.checkLag(t, leader, replicas) })
	t.Run("not streaming", func(t *testing.T) { c.checkStreaming(t, leader, replicas) })
}

// findReaders returns the hosts that serve a few new connections to a port, with "none" for a failed one.
func (c clientLab) findReaders(ctx context.Context, port int) string {
	var names []string
	for range 4 {
		name := "none"
		out, _ := c.Host("db1").Exec(ctx, c.psqlArgv("lb1", port, "", "SHOW listen_addresses")...)
		for _, h := range c.Databases() {
			if strings.Contains(out, h.Address.String()) {
				name = h.Name
			}
		}
		names = append(names, name)
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), " ")
}

func (c clientLab) awaitReaders(t *testing.T, port int, want string) {
	t.Helper()
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		if got := c.findReaders(ctx, port); got != want {
			return fmt.Errorf("port %d routes to %s, want %s", port, got, want)
		}
		return nil
	})
}

// checkLag runs a query on each replica that blocks its replay. The queries must last until the test cancels them.
func (c clientLab) checkLag(t *testing.T, leader *lab.Host, replicas []*lab.Host) {
	const query = "SELECT pg_sleep(600), count(*) FROM report"
	const sleepers = " FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
	harness.InApp(t, leader, "CREATE TABLE report (); GRANT SELECT ON report TO app")
	both := replicas[0].Name + " " + replicas[1].Name
	c.awaitReaders(t, 5001, both)
	for _, h := range replicas {
		harness.AwaitAnswer(t, h, "app", "SELECT count(*) FROM pg_tables WHERE tablename = 'report'", "1")
	}
	results := make(chan error, len(replicas))
	for range replicas {
		go func() {
			_, err := c.Host("db1").Exec(t.Context(), c.psqlArgv("lb1", 5001, "", query)...)
			results <- err
		}()
	}
	for _, h := range replicas {
		harness.AwaitAnswer(t, h, "app", "SELECT count(*)"+sleepers, "1")
	}
	harness.InApp(t, leader, "ALTER TABLE report ADD total int")
	for range 8 { // segments of 16 MB
		harness.SQL(t, leader, "SELECT pg_logical_emit_message(true, 'test', 'lag'), pg_switch_wal()")
	}
	c.awaitReaders(t, 5001, leader.Name)
	for _, h := range replicas {
		harness.SQL(t, h, "SELECT pg_cancel_backend(pid)"+sleepers)
	}
	for range replicas {
		if err := <-results; !strings.Contains(fmt.Sprint(err), "due to user request") {
			t.Errorf("the query ended otherwise: %v", err)
		}
	}
	c.awaitReaders(t, 5001, both)
}

// checkStreaming cuts one replica off from the leader, and then loses the leader, so that no replica streams.
func (c clientLab) checkStreaming(t *testing.T, leader *lab.Host, replicas []*lab.Host) {
	cut, other := replicas[0], replicas[1]
	harness.Must(t, cut.Iptables(t.Context(), "-I", "OUTPUT", "-p", "tcp", "--dport", "5432", "!", "-o", "lo",
		"-j", "REJECT", "--reject-with", "tcp-reset"))
	harness.SQL(t, cut, "SELECT pg_terminate_backend(pid) FROM pg_stat_wal_receiver")
	harness.SQL(t, leader, "SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE application_name = '"+
		cut.Name+"'")
	c.awaitReaders(t, 5001, other.Name)
	harness.AwaitAnswer(t, leader, "postgres", "SELECT current_setting('synchronous_standby_names') ~ '"+cut.Name+"'", "f")
	c.awaitReaders(t, 5003, "none")

	harness.Exec(t, leader, "sh", "-c", "systemctl kill --signal=KILL patroni; systemctl stop patroni")
	harness.Eventually(t, 2*time.Minute, func(ctx context.Context) error {
		if got := c.findReaders(ctx, 5001); strings.Contains(got, "none") {
			t.Errorf("during the failover, port 5001 routes to %s", got)
		}
		if got := c.findReaders(ctx, 5000); got != other.Name {
			return fmt.Errorf("port 5000 routes to %s", got)
		}
		return nil
	})
}
