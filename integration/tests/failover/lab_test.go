//go:build integration

package failover

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// cluster has the lab's own inventory, with rto: fast.
type cluster struct {
	*harness.Cluster
	tables int
}

func (c *cluster) key(name string) string { return "/service/" + c.Name + "/" + name }

func (c *cluster) dataDir() string { return "/var/lib/postgresql/" + c.Postgres() + "/" + c.Name }

func (c *cluster) run(t *testing.T, args ...string) harness.Result {
	t.Helper()
	return harness.Run(t, append(args, "-i", c.Inventory())...)
}

func shell(t *testing.T, h *lab.Host, script string) string {
	t.Helper()
	return harness.Exec(t, h, "sh", "-ec", script)
}

func signalUnit(t *testing.T, h *lab.Host, signal, unit string) {
	t.Helper()
	harness.Exec(t, h, "systemctl", "kill", "--kill-whom=main", "--signal="+signal, unit)
}

func (c *cluster) signalPostmaster(t *testing.T, h *lab.Host, signal string) {
	t.Helper()
	shell(t, h, "kill -"+signal+" $(head -n 1 "+c.dataDir()+"/postmaster.pid)")
}

// putLeaderKey gives a member the leader key without an election.
func (c *cluster) putLeaderKey(t *testing.T, h *lab.Host) {
	t.Helper()
	shell(t, h, fmt.Sprintf(`lease=$(etcdctl get --write-out=fields %s | sed -n 's/"Lease" : //p')
etcdctl put --lease=$(printf %%x $lease) %s %s`, c.key("members/"+h.Name), c.key("leader"), h.Name))
}

// settle waits until every replica is a voter, and returns the members.
func (c *cluster) settle(t *testing.T) (leader *lab.Host, replicas []*lab.Host) {
	t.Helper()
	harness.Eventually(t, 3*time.Minute, func(ctx context.Context) error {
		members, err := c.Members(ctx)
		if err != nil || lab.Leader(members) == nil {
			return fmt.Errorf("no leader among %+v: %v", members, err)
		}
		leader, replicas = c.Host(lab.Leader(members).Name), nil
		for _, m := range members {
			if m.Role == "quorum_standby" && m.State == "streaming" && m.Timeline == lab.Leader(members).Timeline {
				replicas = append(replicas, c.Host(m.Name))
			}
		}
		if len(replicas) != c.size()-1 {
			return fmt.Errorf("not all replicas are voters: %+v", members)
		}
		// Until the new leader has written /sync, the roles are those of its predecessor's voters.
		names := query(ctx, leader, "show synchronous_standby_names")
		for _, h := range replicas {
			// A member that has just woken reports the cluster as it was.
			sender := query(ctx, h, "select sender_host from pg_stat_wal_receiver")
			if !strings.Contains(names, h.Name) || sender != leader.Address.String() {
				return fmt.Errorf("%s streams from %q, and synchronous_standby_names is %q", h.Name, sender, names)
			}
		}
		return nil
	})
	return leader, replicas
}

func (c *cluster) size() int { return len(c.Databases()) }

// query returns "" if the server does not respond.
func query(ctx context.Context, h *lab.Host, sql string) string {
	out, _ := h.Exec(ctx, "runuser", "-u", "postgres", "--", "timeout", "2", "psql", "-XAtc", sql)
	return strings.TrimSpace(out)
}

// awaitPrimary returns the first of the hosts whose server is out of recovery.
func awaitPrimary(t *testing.T, within time.Duration, hosts ...*lab.Host) (primary *lab.Host) {
	t.Helper()
	harness.Eventually(t, within, func(ctx context.Context) error {
		for _, h := range hosts {
			if query(ctx, h, "select pg_is_in_recovery()") == "f" {
				primary = h
				return nil
			}
		}
		return fmt.Errorf("none of %d hosts is promoted", len(hosts))
	})
	return primary
}

func awaitLog(t *testing.T, h *lab.Host, since time.Time, pattern string) {
	t.Helper()
	harness.Eventually(t, 30*time.Second, func(ctx context.Context) error {
		_, err := h.Exec(ctx, "journalctl", "--quiet", fmt.Sprint("--since=@", since.Unix()), "--grep="+pattern)
		return err
	})
}

// writers are one client for each member, which connects to it directly and never gives up.
type writers struct {
	*cluster
	list []*client.Writer
	stop func()
}

// prepareWriters creates the tables.
func (c *cluster) prepareWriters(t *testing.T) *writers {
	t.Helper()
	w := &writers{cluster: c, stop: func() {}}
	c.tables++
	through := c.directEndpoint(t, c.Leader(t))
	for _, h := range c.Databases() {
		writer, err := client.NewWriter(t.Context(), through, fmt.Sprintf("%s_%d", h.Name, c.tables))
		harness.Must(t, err)
		writer.Endpoint, writer.RetryPause = c.directEndpoint(t, h), 200*time.Millisecond
		w.list = append(w.list, writer)
	}
	return w
}

func (c *cluster) directEndpoint(t *testing.T, h *lab.Host) client.Endpoint {
	t.Helper()
	password, err := c.Secret("app")
	harness.Must(t, err)
	return client.Endpoint{Host: h.Address.String(), Port: 5432, User: "app", Password: password, Database: "app"}
}

func (w *writers) start(t *testing.T) *writers {
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	for _, writer := range w.list {
		group.Go(func() { writer.Run(ctx) })
	}
	w.stop = func() { cancel(); group.Wait() }
	t.Cleanup(w.stop)
	return w
}

// awaitWrites waits until a member has acknowledged another row.
func (w *writers) awaitWrites(t *testing.T, h *lab.Host) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Deadline(30*time.Second))
	defer cancel()
	if err := w.list[slices.Index(w.Databases(), h)].Flows(ctx); err != nil {
		t.Fatalf("%s acknowledges no write: %v", h.Name, err)
	}
}

// countLost waits until the cluster is whole, and returns how many acknowledged rows its leader lacks.
func (w *writers) countLost(t *testing.T) (lost int) {
	t.Helper()
	leader, _ := w.settle(t)
	w.awaitWrites(t, leader)
	w.stop()
	acknowledged := 0
	for _, writer := range w.list {
		writer.Endpoint = w.directEndpoint(t, leader)
		verdict, err := writer.Verify(t.Context())
		harness.Must(t, err)
		acknowledged, lost = acknowledged+writer.Ledger.Acked(), lost+len(verdict.Lost)
	}
	t.Logf("%d rows were acknowledged, and %d are lost; %s is the leader", acknowledged, lost, leader.Name)
	return lost
}

// wantNoLoss also checks that status claims no loss.
func (w *writers) wantNoLoss(t *testing.T) {
	t.Helper()
	if lost := w.countLost(t); lost > 0 {
		t.Errorf("%d acknowledged rows are lost", lost)
	}
	for _, h := range w.Databases() {
		if marks := shell(t, h, "find /var/lib/postgresql -name COMMITS-LOST || true"); marks != "" {
			t.Errorf("%s reports lost commits: %s", h.Name, marks)
		}
	}
}

// filter adds a rule to a host's packet filter, until heal or the end of the test.
func filter(t *testing.T, h *lab.Host, chain string, rule ...string) (heal func()) {
	t.Helper()
	harness.Must(t, h.Iptables(t.Context(), append([]string{"--append", chain}, rule...)...))
	heal = func() { _ = h.Iptables(context.Background(), "--flush") } // a reboot flushes it too
	t.Cleanup(heal)
	return heal
}

// cutForASecond runs on the host, since starting a command from outside can take another second.
func (c *cluster) cutForASecond(t *testing.T, h *lab.Host) {
	t.Helper()
	shell(t, h, fmt.Sprintf("ip rule add to %s blackhole; sleep 1; ip rule del to %[1]s blackhole", c.Subnet))
}

func listAddresses(hosts ...*lab.Host) string {
	var list []string
	for _, h := range hosts {
		list = append(list, h.Address.String())
	}
	return strings.Join(list, ",")
}

// hold keeps a fault in place for a time. No condition marks its end.
func hold(t *testing.T, d time.Duration) {
	select {
	case <-time.After(d):
	case <-t.Context().Done():
	}
}
