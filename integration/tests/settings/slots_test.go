//go:build integration

package settings

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const forSubscribers = `postgres:
  parameters: {wal_level: logical}
  roles: [{name: app, password: !file %s/secrets/app, replication: true}]
`

// TestLogicalSlots starts a subscriber on a slot that a switchover would lose, makes the slot permanent, and checks
// that the subscriber survives a switchover and a failover.
func TestLogicalSlots(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "slots", Ready: true})
	logical := fmt.Sprintf(forSubscribers, c.Dir)
	plain := c.Overlay(t, logical)
	c.Site(t, "-i", plain).Want(t, 0)
	w := c.StartWriting(t, "published")
	subscriber := startSubscriber(t, c, "published")
	checkConnectingClientClosed(t, c)

	switchover := []string{"switchover.yml", "-i", c.Inventory(), "-i"}
	harness.Run(t, append(switchover, plain)...).Want(t, harness.ExitRefused).WantOutput(t,
		"{cdc: {database: app, plugin: pgoutput}}")
	harness.Run(t, append(switchover, plain, "--check", "-e", "{patroni: {lose_slots: [cdc]}}")...).
		Want(t, harness.ExitWouldChange).WantOutput(t, "a switchover loses it")

	declared := c.Overlay(t, logical+"patroni: {slots: {cdc: {database: app}, barman: {}}}")
	c.Site(t, "-i", declared, "--check").Want(t, harness.ExitWouldChange).WantOutput(t,
		"restarts each replica to copy the slot cdc")
	c.Site(t, "-i", declared).Want(t, 0)
	c.Site(t, "-i", declared).WantUnchanged(t, len(c.Hosts))
	awaitSubscriber(t, c, subscriber)
	harness.Run(t, append(switchover, declared)...).Want(t, 0)
	w.AwaitWrites(t, 10*time.Second)
	awaitSubscriber(t, c, subscriber)
	c.AwaitSyncReplica(t, "quorum_standby")
	leader := c.Leader(t)
	harness.Must(t, leader.Kill(t.Context()))
	w.AwaitWrites(t, time.Minute)
	harness.Must(t, c.Start(t.Context(), leader))
	c.AwaitMembers(t, 2*time.Minute)
	w.Finish(t, "a switchover and a failover under a subscriber", harness.FailoverGap+harness.FailoverGapWithEtcd)

	awaitSubscriber(t, c, subscriber)
	const rows = "SELECT count(*), md5(string_agg(p::text, ',' ORDER BY p::text)) FROM published p"
	want := harness.InApp(t, c.Leader(t), rows)
	if got := subscriber(rows); got != want {
		t.Errorf("the subscriber has %s, the cluster %s", got, want)
	}
	t.Logf("measured: rows and their digest, on the cluster and the subscriber: %s", want)

	const slots = "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'barman'"
	if got := harness.SQL(t, c.Leader(t), slots); got != "1" {
		t.Errorf("%s physical slots are left", got)
	}
	c.Site(t, "-i", c.Overlay(t, logical+"patroni: {slots: {cdc: {database: app}, barman: {state: absent}}}")).Want(t, 0)
	harness.Eventually(t, 30*time.Second, func(context.Context) error {
		if got := harness.SQL(t, c.Leader(t), slots); got != "0" {
			return fmt.Errorf("%s slots with state: absent still exist", got)
		}
		return nil
	})
}

// awaitSubscriber waits until the subscriber has as many rows as the leader has now.
func awaitSubscriber(t *testing.T, c *harness.Cluster, query func(string) string) {
	t.Helper()
	leader := c.Leader(t)
	rows := harness.InApp(t, leader, "SELECT count(*) FROM published")
	harness.Eventually(t, time.Minute, func(context.Context) error {
		if query("SELECT count(*) >= "+rows+" FROM published") == "t" {
			return nil
		}
		return fmt.Errorf("the subscriber has %s of %s rows\n%s\n%s", query("SELECT count(*) FROM published"), rows,
			harness.Exec(t, c.Balancers()[0], "tail", "-n", "40", "/tmp/subscriber/log"),
			harness.SQL(t, leader, "TABLE pg_replication_slots"))
	})
}

// startSubscriber starts a separate server on the balancer, and subscribes it to a table as the manual describes.
func startSubscriber(t *testing.T, c *harness.Cluster, table string) (ask func(query string) string) {
	t.Helper()
	h, bin := c.Balancers()[0], "/usr/lib/postgresql/"+c.Postgres()+"/bin/"
	asPostgres := func(h *lab.Host, argv ...string) string {
		return harness.Exec(t, h, append([]string{"runuser", "-u", "postgres", "--"}, argv...)...)
	}
	asPostgres(h, bin+"initdb", "--no-sync", "/tmp/subscriber")
	asPostgres(h, bin+"pg_ctl", "start", "-D", "/tmp/subscriber", "-l", "/tmp/subscriber/log", "-o", "-p 5440 -k /tmp")
	psql := []string{"psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-h", "/tmp", "-p", "5440"}
	ask = func(query string) string { return asPostgres(h, append(psql, "-c", query)...) }

	schema := asPostgres(c.Leader(t), "pg_dump", "--schema-only", "--no-owner", "--table", table, "app")
	restore := append([]string{"runuser", "-u", "postgres", "--"}, psql...)
	_, err := h.Feed(t.Context(), strings.NewReader(schema+"\n"), restore...)
	harness.Must(t, err)
	harness.InApp(t, c.Leader(t), "CREATE PUBLICATION cdc FOR TABLE "+table)
	password, err := c.Secret("app")
	harness.Must(t, err)
	ask(fmt.Sprintf("CREATE SUBSCRIPTION cdc CONNECTION 'host=%s port=5000 dbname=app user=app password=%s' "+
		"PUBLICATION cdc", c.Entry(), password))
	harness.Eventually(t, time.Minute, func(context.Context) error {
		if state := ask("SELECT srsubstate FROM pg_subscription_rel"); state != "r" {
			return fmt.Errorf("the table's state is %q", state)
		}
		return nil
	})
	return ask
}

// checkConnectingClientClosed makes HAProxy shut down the leader's sessions while a client is still connecting. That
// client must be disconnected: a subscription's worker has no connect timeout, and would wait for ever.
func checkConnectingClientClosed(t *testing.T, c *harness.Cluster) {
	t.Helper()
	balancer, leader := c.Balancers()[0], c.Leader(t)
	rule := []string{"OUTPUT", "-d", leader.Address.String(), "-p", "tcp", "--syn", "--dport=5432", "-j", "DROP"}
	harness.Must(t, balancer.Iptables(t.Context(), append([]string{"-I"}, rule...)...))
	conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", netip.AddrPortFrom(c.Entry(), 5000).String())
	harness.Must(t, err)
	defer func() { harness.Must(t, conn.Close()) }()
	harness.Eventually(t, 10*time.Second, func(context.Context) error {
		if harness.Exec(t, balancer, "ss", "-Htn", "state", "syn-sent", "dport", "=", ":5432") == "" {
			return errors.New("HAProxy does not connect")
		}
		return nil
	})
	harness.Exec(t, balancer, "perl", "-MIO::Socket::UNIX", "-e",
		`$s = IO::Socket::UNIX->new("/run/haproxy/admin.sock"); print $s "@ARGV\n"; print <$s>`,
		"shutdown sessions server writes/"+leader.Name)
	harness.Must(t, balancer.Iptables(t.Context(), append([]string{"-D"}, rule...)...))
	harness.Must(t, conn.SetReadDeadline(time.Now().Add(20*time.Second)))
	if _, err := conn.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("HAProxy leaves the client hanging")
	}
}

// TestSlotsAfterCopies declares a slot on a running cluster, and kills the leader while the replicas copy the slot. It
// then replaces the data with reinit.yml and with a restore.
func TestSlotsAfterCopies(t *testing.T) {
	t.Parallel()
	c := harness.StartAsyncCluster(t, "slots-copies")
	const logical = "postgres: {parameters: {wal_level: logical}}\n"
	one := c.Overlay(t, logical+"patroni: {slots: {cdc: {database: app}}}")
	c.Site(t, "-i", one).Want(t, 0)
	awaitSlots(t, c, "cdc", 0)

	two := c.Overlay(t, logical+"patroni: {slots: {cdc: {database: app}, late: {database: app}}}")
	leader := c.Leader(t)
	run := harness.Start(t.Context(), t, "site.yml", "-i", c.Inventory(), "-i", two)
	harness.Eventually(t, 2*time.Minute, func(context.Context) error {
		if harness.SQL(t, leader, "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'late'") != "1" {
			return errors.New("the leader does not have the slot")
		}
		return nil
	})
	harness.Must(t, run.Cmd.Process.Kill())
	run.Wait(t)
	harness.Must(t, leader.Kill(t.Context()))
	harness.Must(t, c.Start(t.Context(), leader))
	c.AwaitMembers(t, 3*time.Minute)
	c.Site(t, "-i", two).Want(t, 0)
	awaitSlots(t, c, "cdc,late", 0)

	replica := c.Databases()[0]
	if replica == c.Leader(t) {
		replica = c.Databases()[1]
	}
	harness.Run(t, "reinit.yml", "-i", c.Inventory(), "-i", two, "-e", "host="+replica.Name).Want(t, 0)
	awaitSlots(t, c, "cdc,late", 0)
	harness.Run(t, "restore.yml", "-i", c.Inventory(), "-i", two, "-e", "latest=true", "-e", "consent=minimum").Want(t, 0)
	awaitSlots(t, c, "cdc,late", 2*time.Minute)
	c.AwaitMembers(t, 2*time.Minute)
	c.Site(t, "-i", two).WantUnchanged(t, len(c.Hosts))
}

// awaitSlots waits until all members have these logical slots.
func awaitSlots(t *testing.T, c *harness.Cluster, want string, within time.Duration) {
	t.Helper()
	const query = "SELECT string_agg(slot_name, ',' ORDER BY slot_name) FROM pg_replication_slots " +
		"WHERE slot_type = 'logical' AND wal_status <> 'lost'"
	harness.Eventually(t, within+time.Second, func(ctx context.Context) error {
		for _, h := range c.Databases() {
			got, err := h.Exec(ctx, "runuser", "-u", "postgres", "--", "psql", "-XAtqc", query)
			if err != nil {
				return err
			}
			if strings.TrimSpace(got) != want {
				return fmt.Errorf("%s has the logical slots %q, not %s", h.Name, got, want)
			}
		}
		return nil
	})
}
