//go:build integration

package integration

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

	"github.com/pgrun/pgrun/integration/lab"
)

const forSubscribers = `postgres:
  parameters: {wal_level: logical}
  roles: [{name: app, password: !file %s/secrets/app, replication: true}]
`

// TestLogicalSlots follows a subscriber from a slot that would be lost to one that survives a switchover and a
// failover.
func TestLogicalSlots(t *testing.T) {
	t.Parallel()
	c := hosts(t, lab.Config{Name: "slots", Ready: true})
	logical := fmt.Sprintf(forSubscribers, c.Dir)
	plain := c.overlay(t, logical)
	c.site(t, "-i", plain).want(t, 0)
	w := c.write(t, "published")
	subscriber := c.subscribe(t, "published")
	c.connectingClientIsClosed(t)

	switchover := []string{"switchover.yml", "-i", c.Inventory(), "-i"}
	pgrun(t, append(switchover, plain)...).want(t, gateRefused).says(t, "{cdc: {database: app, plugin: pgoutput}}")
	pgrun(t, append(switchover, plain, "--check", "-e", "{patroni: {lose_slots: [cdc]}}")...).
		want(t, wouldChange).says(t, "a switchover loses it")

	declared := c.overlay(t, logical+"patroni: {slots: {cdc: {database: app}, barman: {}}}")
	c.site(t, "-i", declared, "--check").want(t, wouldChange).says(t, "restarts each replica to copy the slot cdc")
	c.site(t, "-i", declared).want(t, 0)
	c.site(t, "-i", declared).unchanged(t, len(c.Hosts))
	c.subscriberFollows(t, subscriber)
	pgrun(t, append(switchover, declared)...).want(t, 0)
	w.flows(t, 10*time.Second)
	c.subscriberFollows(t, subscriber)
	c.standbys(t, "quorum_standby")
	leader := c.leader(t)
	must(t, leader.Kill(t.Context()))
	w.flows(t, time.Minute)
	must(t, c.Start(t.Context(), leader))
	c.whole(t, 2*time.Minute)
	w.end(t, "a switchover and a failover under a subscriber", lost+lostEtcd)

	c.subscriberFollows(t, subscriber)
	const rows = "SELECT count(*), md5(string_agg(p::text, ',' ORDER BY p::text)) FROM published p"
	want := inApp(t, c.leader(t), rows)
	if got := subscriber(rows); got != want {
		t.Errorf("the subscriber has %s, the cluster %s", got, want)
	}
	t.Logf("measured: rows and their digest, on the cluster and the subscriber: %s", want)

	const slots = "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'barman'"
	if got := sql(t, c.leader(t), slots); got != "1" {
		t.Errorf("%s physical slots are left", got)
	}
	c.site(t, "-i", c.overlay(t, logical+"patroni: {slots: {cdc: {database: app}, barman: {state: absent}}}")).want(t, 0)
	eventually(t, 30*time.Second, func(context.Context) error {
		if got := sql(t, c.leader(t), slots); got != "0" {
			return fmt.Errorf("%s slots that are absent", got)
		}
		return nil
	})
}

// subscriberFollows waits until the subscriber has as many rows as the leader has now.
func (c *cluster) subscriberFollows(t *testing.T, ask func(string) string) {
	t.Helper()
	leader := c.leader(t)
	rows := inApp(t, leader, "SELECT count(*) FROM published")
	eventually(t, time.Minute, func(context.Context) error {
		if ask("SELECT count(*) >= "+rows+" FROM published") == "t" {
			return nil
		}
		return fmt.Errorf("the subscriber has %s of %s rows\n%s\n%s", ask("SELECT count(*) FROM published"), rows,
			on(t, c.Balancers()[0], "tail", "-n", "40", "/tmp/subscriber/log"), sql(t, leader, "TABLE pg_replication_slots"))
	})
}

func inApp(t *testing.T, h *lab.Host, query string) string {
	t.Helper()
	return on(t, h, "runuser", "-u", "postgres", "--", "psql", "-XAtq", "-d", "app", "-c", query)
}

// subscribe starts a server of its own on the balancer, which subscribes to a table as the manual says.
func (c *cluster) subscribe(t *testing.T, table string) (ask func(query string) string) {
	t.Helper()
	h, bin := c.Balancers()[0], "/usr/lib/postgresql/"+c.Postgres()+"/bin/"
	asPostgres := func(h *lab.Host, argv ...string) string {
		return on(t, h, append([]string{"runuser", "-u", "postgres", "--"}, argv...)...)
	}
	asPostgres(h, bin+"initdb", "--no-sync", "/tmp/subscriber")
	asPostgres(h, bin+"pg_ctl", "start", "-D", "/tmp/subscriber", "-l", "/tmp/subscriber/log", "-o", "-p 5440 -k /tmp")
	psql := []string{"psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-h", "/tmp", "-p", "5440"}
	ask = func(query string) string { return asPostgres(h, append(psql, "-c", query)...) }

	schema := asPostgres(c.leader(t), "pg_dump", "--schema-only", "--no-owner", "--table", table, "app")
	restore := append([]string{"runuser", "-u", "postgres", "--"}, psql...)
	_, err := h.Feed(t.Context(), strings.NewReader(schema+"\n"), restore...)
	must(t, err)
	inApp(t, c.leader(t), "CREATE PUBLICATION cdc FOR TABLE "+table)
	password, err := c.Secret("app")
	must(t, err)
	ask(fmt.Sprintf("CREATE SUBSCRIPTION cdc CONNECTION 'host=%s port=5000 dbname=app user=app password=%s' "+
		"PUBLICATION cdc", c.Entry(), password))
	eventually(t, time.Minute, func(context.Context) error {
		if state := ask("SELECT srsubstate FROM pg_subscription_rel"); state != "r" {
			return fmt.Errorf("the table's state is %q", state)
		}
		return nil
	})
	return ask
}

// connectingClientIsClosed has HAProxy end the sessions of a leader to which a client is still connecting.
// A subscription's worker has no connect timeout, and would wait for ever.
func (c *cluster) connectingClientIsClosed(t *testing.T) {
	t.Helper()
	balancer, leader := c.Balancers()[0], c.leader(t)
	rule := []string{"OUTPUT", "-d", leader.Address.String(), "-p", "tcp", "--syn", "--dport=5432", "-j", "DROP"}
	must(t, balancer.Iptables(t.Context(), append([]string{"-I"}, rule...)...))
	conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", netip.AddrPortFrom(c.Entry(), 5000).String())
	must(t, err)
	defer func() { must(t, conn.Close()) }()
	eventually(t, 10*time.Second, func(context.Context) error {
		if on(t, balancer, "ss", "-Htn", "state", "syn-sent", "dport", "=", ":5432") == "" {
			return errors.New("HAProxy does not connect")
		}
		return nil
	})
	on(t, balancer, "perl", "-MIO::Socket::UNIX", "-e",
		`$s = IO::Socket::UNIX->new("/run/haproxy/admin.sock"); print $s "@ARGV\n"; print <$s>`,
		"shutdown sessions server writes/"+leader.Name)
	must(t, balancer.Iptables(t.Context(), append([]string{"-D"}, rule...)...))
	must(t, conn.SetReadDeadline(time.Now().Add(20*time.Second)))
	if _, err := conn.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("HAProxy leaves the client hanging")
	}
}

// TestSlotsAfterCopies declares a slot on a running cluster, loses the leader while the replicas copy it, and then
// copies the data anew by reinit.yml and by a restore.
func TestSlotsAfterCopies(t *testing.T) {
	t.Parallel()
	c := asynchronous(t, "slots-copies")
	const logical = "postgres: {parameters: {wal_level: logical}}\n"
	one := c.overlay(t, logical+"patroni: {slots: {cdc: {database: app}}}")
	c.site(t, "-i", one).want(t, 0)
	c.haveSlots(t, "cdc", 0)

	two := c.overlay(t, logical+"patroni: {slots: {cdc: {database: app}, late: {database: app}}}")
	leader := c.leader(t)
	run := begin(t.Context(), t, "site.yml", "-i", c.Inventory(), "-i", two)
	eventually(t, 2*time.Minute, func(context.Context) error {
		if sql(t, leader, "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'late'") != "1" {
			return errors.New("the leader does not have the slot")
		}
		return nil
	})
	must(t, run.cmd.Process.Kill())
	run.end(t)
	must(t, leader.Kill(t.Context()))
	must(t, c.Start(t.Context(), leader))
	c.whole(t, 3*time.Minute)
	c.site(t, "-i", two).want(t, 0)
	c.haveSlots(t, "cdc,late", 0)

	replica := c.Databases()[0]
	if replica == c.leader(t) {
		replica = c.Databases()[1]
	}
	pgrun(t, "reinit.yml", "-i", c.Inventory(), "-i", two, "-e", "host="+replica.Name).want(t, 0)
	c.haveSlots(t, "cdc,late", 0)
	pgrun(t, "restore.yml", "-i", c.Inventory(), "-i", two, "-e", "latest=true", "-e", "consent=minimum").want(t, 0)
	c.haveSlots(t, "cdc,late", 2*time.Minute)
	c.whole(t, 2*time.Minute)
	c.site(t, "-i", two).unchanged(t, len(c.Hosts))
}

// haveSlots waits until all members have these logical slots.
func (c *cluster) haveSlots(t *testing.T, want string, within time.Duration) {
	t.Helper()
	const query = "SELECT string_agg(slot_name, ',' ORDER BY slot_name) FROM pg_replication_slots " +
		"WHERE slot_type = 'logical' AND wal_status <> 'lost'"
	eventually(t, within+time.Second, func(ctx context.Context) error {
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
