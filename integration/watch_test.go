//go:build integration

package integration

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

const (
	ordersTargets = 3 + 3 + 2 // hosts; PostgreSQL, Patroni and etcd; the two programs on mon1
	stockTargets  = 3 + 3 + 1 // the same, and HAProxy
)

// TestOneMonitorForTwoClusters has the monitor host of one running cluster watch another one too.
func TestOneMonitorForTwoClusters(t *testing.T) {
	t.Parallel()
	c := hosts(t, lab.Config{Name: "watch", Ready: true, Hosts: []string{"db1", "db2", "lb1", "mon1", "backup1"}})
	mon := prometheus{c.Host("mon1")}
	must(t, c.Describe(t.Context(), binary(t), string(read(t, "testdata/two_clusters.yml"))))
	write(t, filepath.Join(c.Dir, "group_vars", "stock.yml"), "cluster: {networks: [192.0.2.0/24]}\n") // the monitor host is no client
	must(t, os.Mkdir(filepath.Join(c.Dir, "stock"), 0o700))
	pgrun(t, "init", filepath.Join(c.Dir, "stock", "starter.yml")).want(t, 0)
	c.site(t).want(t, 0).says(t, "watched_by: orders")
	mon.scrapes(t, ordersTargets)

	apart := string(read(t, c.Inventory()))
	write(t, c.Inventory(), strings.Replace(apart, "    pgmonitor:\n", "    pgmonitor:\n      watched_by: orders\n", 1))
	c.site(t).want(t, 0)
	mon.scrapes(t, ordersTargets+stockTargets)
	c.site(t).unchanged(t, len(c.Hosts)+1) // and the guest
	c.site(t, "-l", "orders").unchanged(t, 3)
	c.site(t, "-l", "stock").unchanged(t, 3).says(t, "the run leaves out mon1")
	pgrun(t, "status", "-i", c.Inventory()).want(t, 0)

	c.keepsOut(t, mon)
	c.rotatesWatched(t, mon)
	c.alarmsForOne(t, mon)

	write(t, c.Inventory(), apart)
	c.site(t, "-l", "mon1").want(t, 0).says(t, "mon1 stops watching stock")
	mon.scrapes(t, ordersTargets)
	if left := on(t, mon.Host, "ls", "/etc/prometheus/pgrun/clusters"); left != "" {
		t.Errorf("the monitor host still has %s", left)
	}
}

// keepsOut expects that the monitor host gets only to the metrics of stock, and that stock cannot speak for orders.
func (c *cluster) keepsOut(t *testing.T, mon prometheus) {
	t.Helper()
	for host, ports := range map[string]map[int]bool{"db2": {2381: true, 2379: false, 2380: false, 5432: false}, "lb1": {7000: true, 5000: false}} {
		for port, open := range ports {
			_, err := mon.Exec(t.Context(), "timeout", "3", "bash", "-c", fmt.Sprintf(": </dev/tcp/%s/%d", c.Host(host).Address, port))
			if open != (err == nil) {
				t.Errorf("port %d of %s: %v, want open: %t", port, host, err, open)
			}
		}
	}
	const metrics = "pgrun_backup_test{cluster=\"stock\",type=\"own\"} 1\npgrun_backup_test{cluster=\"orders\",type=\"forged\"} 1\n"
	_, err := c.Host("db2").Feed(t.Context(), strings.NewReader(metrics), "tee", "/var/lib/prometheus-pgrun/node-exporter/test.prom")
	must(t, err)
	mon.finds(t, 30*time.Second, "pgrun_backup_test", "stock")
	mon.finds(t, 30*time.Second, `pgrun_backup_last_success_timestamp_seconds{type="any"}`, "orders", "stock")
}

// rotatesWatched replaces the authority of stock. No scrape of an exporter fails for that.
func (c *cluster) rotatesWatched(t *testing.T, mon prometheus) {
	t.Helper()
	pgrun(t, "init", "--next", filepath.Join(c.Dir, "stock", "starter.yml")).want(t, 0)
	write(t, c.Inventory(), strings.Replace(string(read(t, c.Inventory())), "stock/secrets/ca.key",
		"stock/secrets/ca.key, next_certificate: !file stock/next.crt, next_key: !file stock/secrets/next.key", 1))
	begun := time.Now()
	pgrun(t, "rotate-ca.yml", "-i", c.Inventory(), "-l", "stock,mon1").want(t, 0)
	next := string(read(t, filepath.Join(c.Dir, "stock", "next.crt")))
	if known := on(t, mon.Host, "cat", "/etc/prometheus/pgrun/clusters/stock.crt"); strings.TrimSpace(known) != strings.TrimSpace(next) {
		t.Errorf("the monitor host knows other authorities of stock than the next:\n%s", known)
	}
	mon.finds(t, 30*time.Second, fmt.Sprintf("min by (cluster) (timestamp(up) * up) > %d", time.Now().Unix()+1), "orders", "stock")
	mon.finds(t, 10*time.Second, fmt.Sprintf(`min_over_time(up{job=~"node|postgres"}[%.0fs]) == 0`, time.Since(begun).Seconds()))
	c.site(t).unchanged(t, len(c.Hosts)+1)
}

// alarmsForOne takes the leader from stock while orders has one.
func (c *cluster) alarmsForOne(t *testing.T, mon prometheus) {
	t.Helper()
	on(t, c.Host("db2"), "systemctl", "stop", "patroni")
	mon.finds(t, 90*time.Second, `ALERTS{alertname="NoLeader", alertstate="firing"}`, "stock")
	mon.finds(t, 10*time.Second, `count by (cluster) (ALERTS{alertstate="firing"})`, "stock")
	pgrun(t, "status", "-i", c.Inventory(), "--output", "text").want(t, gateRefused).
		says(t, "orders: well").says(t, "stock: not well").says(t, "NoLeader: stock has no leader")
	pgrun(t, "status", "-i", c.Inventory(), "-l", "orders").want(t, 0)
}

// finds waits until a query has one result for each of these clusters, and no other.
func (p prometheus) finds(t *testing.T, within time.Duration, query string, clusters ...string) {
	t.Helper()
	eventually(t, within, func(ctx context.Context) error {
		replies, err := p.ask(ctx, "query?query="+url.QueryEscape(query))
		if err != nil {
			return err
		}
		var got []string
		for _, r := range replies[0].Data.Result {
			got = append(got, r.Metric["cluster"])
		}
		if slices.Sort(got); replies[0].Error != "" || !slices.Equal(got, clusters) {
			return fmt.Errorf("%s: %v %s, want %q", query, replies[0].Data.Result, replies[0].Error, clusters)
		}
		return nil
	})
}
