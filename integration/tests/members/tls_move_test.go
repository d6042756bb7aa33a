//go:build integration

package members

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const (
	declinedTLS = "pki: {members: false, required: false}"
	onlyCA      = "pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key}"
	wholeTLS    = "pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, members: true, required: true}"
)

const plainInventory = `all:
  vars:
    cluster: {name: orders, require_backups: false}
    ` + declinedTLS + `
    haproxy: {statistics_password: !file secrets/statistics}
    pgmonitor: {password: !file secrets/monitor}
    patroni:
      rto: fast
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
    postgres:
      parameters: {app.jwt_secret: kept}
      roles: [{name: app, password: !file secrets/app}]
      databases: [{name: app, owner: app}]
  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12}
    db3: {ansible_host: 10.0.0.13}
    lb1: {ansible_host: 10.0.0.21}
  children:
    etcd: {hosts: {db1: {}, db2: {}, db3: {}}}
    postgres: {hosts: {db1: {}, db2: {}, db3: {}}}
    balancers: {hosts: {lb1: {}}}
`

func startPlainLab(t *testing.T, config lab.Config, moreGroups string) *harness.Cluster {
	t.Helper()
	config.KeepsDefaults, config.Hosts = true, []string{"db1", "db2", "db3", "lb1"}
	c := harness.StartLab(t, config)
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), plainInventory+moreGroups))
	return c
}

// TestMoveToTLS takes a monitored cluster from no CA to TLS everywhere in one run, which its client must not notice.
func TestMoveToTLS(t *testing.T) {
	t.Parallel()
	c := startPlainLab(t, lab.Config{Name: "tls-move", Ready: true}, "    monitor: {hosts: {lb1: {}}}\n")
	c.RewriteInventory(t, declinedTLS, "pki: {}")
	wantRefusedUnchanged(t, c, "pgrun init --ca", declinedTLS)
	c.RewriteInventory(t, "pki: {}", declinedTLS)
	c.Site(t).Want(t, 0)

	// The default is for new clusters. This one must choose, and works until then.
	c.RewriteInventory(t, declinedTLS, onlyCA)
	wantRefusedUnchanged(t, c, "members: true", "members: false", "required: true", "required: false")
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, harness.ExitRefused).WantMentions(t, "set pki.members to true")
	harness.Run(t, "switchover.yml", "-i", c.Inventory()).Want(t, 0)

	c.RewriteInventory(t, onlyCA, wholeTLS)
	harness.Run(t, "status", "-i", c.Inventory()).WantMentions(t, "to move the cluster to TLS")
	t.Log(harness.Run(t, "site.yml", "-i", c.Inventory(), "--check").Want(t, harness.ExitWouldChange).
		WantMentions(t, "Patroni, without PostgreSQL", "to accept only TLS").Output())
	servers, leader, w := c.PostmasterStartTimes(t), c.Leader(t), c.StartWriting(t, "moving")
	r := harness.Run(t, "site.yml", "-i", c.Inventory()).Want(t, 0)
	t.Logf("measured: the move takes %.0f s\n%s", r.Took.Seconds(), r.Output())
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "the move to TLS", harness.UndisturbedGap)
	if w.Ledger.Errors > 0 {
		t.Errorf("%d errors, the last %v", w.Ledger.Errors, w.Ledger.Last)
	}
	if now := c.PostmasterStartTimes(t); !maps.Equal(now, servers) || c.Leader(t).Name != leader.Name {
		t.Errorf("PostgreSQL was restarted, or the leader has changed: %v, before %v", now, servers)
	}
	checkMoved(t, c)
	awaitAllScraped(t, c.Host("lb1"))

	// A Patroni that has started beside a running replica must keep all its settings when it next writes them.
	harness.Run(t, "switchover.yml", "-i", c.Inventory()).Want(t, 0)
	for _, h := range c.Databases() {
		const read = `SELECT string_agg(setting, ' ' ORDER BY name) FROM pg_file_settings
			WHERE name IN ('app.jwt_secret', 'tcp_keepalives_idle')`
		if got := harness.SQL(t, h, read); got != "kept 60" {
			t.Errorf("after a switchover, %s has the settings %q", h.Name, got)
		}
	}

	c.RewriteInventory(t, wholeTLS, onlyCA) // now the cluster has the defaults
	c.Site(t).WantUnchanged(t, len(c.Hosts))
}

func wantRefusedUnchanged(t *testing.T, c *harness.Cluster, texts ...string) {
	t.Helper()
	if changes := c.Site(t).Want(t, harness.ExitRefused).WantMentions(t, texts...).Changes(); len(changes) > 0 {
		t.Errorf("the refused run has changed %q", changes)
	}
}

func awaitAllScraped(t *testing.T, monitor *lab.Host) {
	t.Helper()
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		out, err := monitor.Exec(ctx, "promtool", "query", "instant", "http://127.0.0.1:9090",
			`sum(up{job=~"etcd|patroni"})`)
		if err != nil || !strings.Contains(out, "=> 6 ") {
			return fmt.Errorf("etcd and Patroni should have 6 targets that are up: %s %w", out, err)
		}
		return nil
	})
}

func checkMoved(t *testing.T, c *harness.Cluster) {
	t.Helper()
	c.Site(t).WantUnchanged(t, len(c.Hosts))
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0)
	for _, h := range c.Databases() {
		checkEtcdRejects(t, c, h)
		members := harness.Exec(t, h, "etcdctl", "--endpoints=https://127.0.0.1:2379", "--cacert=/etc/ssl/pgrun/ca.crt",
			"--cert=/etc/ssl/pgrun/pgrun.crt", "--key=/etc/ssl/pgrun/pgrun.key", "member", "list")
		if strings.Contains(members, "http:") {
			t.Errorf("etcd still has URLs without TLS:\n%s", members)
		}
	}
	for _, h := range c.Hosts {
		harness.Exec(t, h, "sh", "-c",
			"! test -e /etc/ssl/pgrun/moving-to-tls && ! grep -qs 'rest-' /etc/haproxy/haproxy.cfg")
	}
}

func TestMoveToTLSKilled(t *testing.T) {
	t.Parallel()
	moveWithKills(t, lab.Config{Name: "tls-killed", Ready: true}, []killPoint{
		{"moving-to-tls ends", false}, {"etcd.yml ends", false}, {"config.yml ends", true}, {"haproxy.cfg ends", false},
		{"restart of etcd.service ends", true}, {"restart Patroni, without PostgreSQL ends", true},
		{"peer URLs of etcd member", true}, {"etcd requires TLS, etcd: file /etc/etcd/etcd.yml ends", false},
		{"etcd requires TLS, etcd: restart of etcd.service ends", true}, {"only TLS, every host: ", true},
	})
}

// TestMoveToTLSKilledOnDebian12 has the states in which the older etcd or Patroni runs both with and without TLS.
func TestMoveToTLSKilledOnDebian12(t *testing.T) {
	t.Parallel()
	moveWithKills(t, lab.Config{Name: "tls-killed12", Release: "bookworm"}, []killPoint{
		{"restart of etcd.service ends", true}, {"restart Patroni, without PostgreSQL ends", true},
		{"peer URLs of etcd member", true},
	})
}

// killPoint is a step after which a run is killed. Where the members then differ, the leader's host is lost too.
type killPoint struct {
	step     string
	failover bool
}

func moveWithKills(t *testing.T, config lab.Config, points []killPoint) {
	c := startPlainLab(t, config, "")
	c.Site(t).Want(t, 0)
	c.RewriteInventory(t, declinedTLS, wholeTLS)
	w := c.StartWriting(t, "killed")
	for _, point := range points {
		killer := harness.Killer{Hit: map[string]bool{}, Only: point.step}
		r, at := killer.Run(t, true, "site.yml", "-i", c.Inventory())
		if at == "" {
			t.Fatalf("the run has ended before %q: %q", point.step, r.Want(t, 0).Changes())
		}
		t.Logf("killed at %q", at)
		c.AwaitUnlocked(t)
		w.AwaitWrites(t, 10*time.Second)
		if point.failover {
			loseLeader(t, c, w)
		}
	}
	c.Site(t).Want(t, 0)
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "the move to TLS, with kills and failovers", harness.LostNorm+harness.FailoverGapWithEtcd)
	checkMoved(t, c)
}

func loseLeader(t *testing.T, c *harness.Cluster, w *harness.Traffic) {
	t.Helper()
	c.AwaitMembers(t, 2*time.Minute)
	former := c.Leader(t)
	harness.Eventually(t, time.Minute, func(context.Context) error {
		if harness.SQL(t, former, "SELECT count(*) FROM pg_stat_replication WHERE sync_state <> 'async'") == "0" {
			return fmt.Errorf("%s has no synchronous replica", former.Name)
		}
		return nil
	})
	// Patroni records the replica in etcd up to 2 s later, and promotes none until then.
	role := "quorum_standby"
	if c.Release == "bookworm" {
		role = "sync_standby"
	}
	c.AwaitSyncReplica(t, role)
	harness.Must(t, former.Kill(t.Context()))
	w.AwaitWrites(t, harness.LostNorm+harness.FailoverGapWithEtcd)
	harness.Must(t, c.Start(t.Context(), former))
	if now := lab.Leader(c.AwaitMembers(t, 2*time.Minute)); now.Name == former.Name {
		t.Errorf("%s is the leader again", former.Name)
	}
}

// TestMoveToTLSWithStandby moves a source and its standby cluster, one after the other, and then switches over.
func TestMoveToTLSWithStandby(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "tls-pair", Ready: true, Hosts: []string{"db1", "db2"}})
	harness.Must(t, os.Mkdir(filepath.Join(c.Dir, "spare"), 0o700))
	harness.Run(t, "init", "--ca", filepath.Join(c.Dir, "spare", "inventory.yml")).Want(t, 0)
	text := strings.NewReplacer("members: true", "members: false", "    poolers: {hosts: {db1: {}, db2: {}}}\n", "").
		Replace(string(harness.ReadFile(t, harness.Testdata(t, "pair.yml"))))
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), text))
	c.Site(t).Want(t, 0)
	// While the inventory has not chosen, site.yml is refused, but not as the end of a switchover.
	c.RewriteInventory(t, "ca.key, members: false}", "ca.key }")
	c.Site(t).Want(t, harness.ExitRefused)
	switchRegion := func(to string) harness.Result {
		return harness.Run(t, "region-switchover.yml", "-i", c.Inventory(), "-e", "to="+to, "-e", "consent="+to).Want(t, 0)
	}
	switchRegion("spare").WantMentions(t, "the next site.yml will be refused")
	c.RewriteInventory(t, "ca.key }", "ca.key, members: false}")
	source, standby := c.Host("db2"), c.Host("db1")
	harness.SQL(t, source, "CREATE TABLE steps (name text)")

	c.RewriteInventory(t, "spare/secrets/ca.key, members: false", "spare/secrets/ca.key, members: true")
	c.Site(t).Want(t, 0)
	c.Site(t).WantUnchanged(t, len(c.Hosts))
	c.RewriteInventory(t, "members: false", "members: true")
	for _, point := range []string{"restart of etcd.service ends", "without PostgreSQL ends", "peer URLs"} {
		killer := harness.Killer{Hit: map[string]bool{}, Only: point}
		if r, at := killer.Run(t, true, "site.yml", "-i", c.Inventory()); at == "" {
			t.Fatalf("the run has ended before %q: %q", point, r.Want(t, 0).Changes())
		}
		c.AwaitUnlocked(t)
		harness.SQL(t, source, "INSERT INTO steps VALUES ('"+point+"')")
		harness.AwaitAnswer(t, standby, "postgres", "SELECT count(*) FROM steps WHERE name = '"+point+"'", "1")
	}
	c.Site(t).Want(t, 0)
	checkMoved(t, c)
	for _, h := range c.Hosts {
		harness.Exec(t, h, "test", "-e", "/etc/ssl/pgrun/partner-uses-tls")
	}
	switchRegion("orders")
	harness.SQL(t, standby, "INSERT INTO steps VALUES ('switched')")
	harness.AwaitAnswer(t, source, "postgres", "SELECT count(*) FROM steps", "4")
}
