//go:build integration

package monitoring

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

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/monitor"
	"github.com/pgrun/pgrun/integration/lab"
)

const (
	ordersTargets = 3 + 3 + 2 // hosts; PostgreSQL, Patroni and etcd; the two programs on mon1
	stockTargets  = 3 + 3 + 1 // the same, and HAProxy
)

// TestOneMonitorForTwoClusters has the monitor host of one running cluster watch another one too.
func TestOneMonitorForTwoClusters(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "watch", Ready: true, Hosts: []string{"db1", "db2", "lb1", "mon1",
		"backup1"}})
	mon := monitor.Prometheus{Host: c.Host("mon1")}
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t),
		string(harness.ReadFile(t, harness.Testdata(t, "two_clusters.yml")))))
	// keeps the monitor host out of the client networks
	harness.WriteFile(t, filepath.Join(c.Dir, "group_vars", "stock.yml"), "cluster: {networks: [192.0.2.0/24]}\n")
	harness.Must(t, os.Mkdir(filepath.Join(c.Dir, "stock"), 0o700))
	harness.Run(t, "init", filepath.Join(c.Dir, "stock", "starter.yml")).Want(t, 0)
	c.Site(t).Want(t, 0).WantOutput(t, "watched_by: orders")
	mon.AwaitTargets(t, ordersTargets)

	apart := string(harness.ReadFile(t, c.Inventory()))
	harness.WriteFile(t, c.Inventory(), strings.Replace(apart, "    pgmonitor:\n",
		"    pgmonitor:\n      watched_by: orders\n", 1))
	c.Site(t).Want(t, 0)
	mon.AwaitTargets(t, ordersTargets+stockTargets)
	c.Site(t).WantUnchanged(t, len(c.Hosts)+1) // and the guest
	c.Site(t, "-l", "orders").WantUnchanged(t, 3)
	c.Site(t, "-l", "stock").WantUnchanged(t, 3).WantOutput(t, "the run excludes mon1")
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0)

	checkMonitorConfined(t, c, mon)
	rotateMonitoredCA(t, c, mon)
	checkAlertForOneCluster(t, c, mon)

	harness.WriteFile(t, c.Inventory(), apart)
	c.Site(t, "-l", "mon1").Want(t, 0).WantOutput(t, "mon1 stops watching stock")
	mon.AwaitTargets(t, ordersTargets)
	if left := harness.Exec(t, mon.Host, "ls", "/etc/prometheus/pgrun/clusters"); left != "" {
		t.Errorf("the monitor host still has %s", left)
	}
}

// checkMonitorConfined checks that the monitor host can reach only the metrics ports of stock, and that stock cannot
// forge metrics of orders.
func checkMonitorConfined(t *testing.T, c *harness.Cluster, mon monitor.Prometheus) {
	t.Helper()
	for host, ports := range map[string]map[int]bool{"db2": {2381: true, 2379: false, 2380: false, 5432: false},
		"lb1": {7000: true, 5000: false}} {
		for port, open := range ports {
			_, err := mon.Exec(t.Context(), "timeout", "3", "bash", "-c", fmt.Sprintf(": </dev/tcp/%s/%d", c.Host(host).Address,
				port))
			if open != (err == nil) {
				t.Errorf("port %d of %s: %v, want open: %t", port, host, err, open)
			}
		}
	}
	const metrics = "pgrun_backup_test{cluster=\"stock\",type=\"own\"} " +
		"1\npgrun_backup_test{cluster=\"orders\",type=\"forged\"} 1\n"
	_, err := c.Host("db2").Feed(t.Context(), strings.NewReader(metrics), "tee",
		"/var/lib/prometheus-pgrun/node-exporter/test.prom")
	harness.Must(t, err)
	awaitResults(t, mon, 30*time.Second, "pgrun_backup_test", "stock")
	awaitResults(t, mon, 30*time.Second, `pgrun_backup_last_success_timestamp_seconds{type="any"}`, "orders", "stock")
}

// rotateMonitoredCA replaces the CA of stock. No scrape of an exporter may fail meanwhile.
func rotateMonitoredCA(t *testing.T, c *harness.Cluster, mon monitor.Prometheus) {
	t.Helper()
	harness.Run(t, "init", "--next", filepath.Join(c.Dir, "stock", "starter.yml")).Want(t, 0)
	harness.WriteFile(t, c.Inventory(), strings.Replace(string(harness.ReadFile(t, c.Inventory())), "stock/secrets/ca.key",
		"stock/secrets/ca.key, next_certificate: !file stock/next.crt, next_key: !file stock/secrets/next.key", 1))
	begun := time.Now()
	harness.Run(t, "rotate-ca.yml", "-i", c.Inventory(), "-l", "stock,mon1").Want(t, 0)
	next := string(harness.ReadFile(t, filepath.Join(c.Dir, "stock", "next.crt")))
	if known := harness.Exec(t, mon.Host, "cat",
		"/etc/prometheus/pgrun/clusters/stock.crt"); strings.TrimSpace(known) != strings.TrimSpace(next) {
		t.Errorf("the monitor host should trust only the next CA of stock:\n%s", known)
	}
	awaitResults(t, mon, 30*time.Second, fmt.Sprintf("min by (cluster) (timestamp(up) * up) > %d", time.Now().Unix()+1),
		"orders", "stock")
	awaitResults(t, mon, 10*time.Second, fmt.Sprintf(`min_over_time(up{job=~"node|postgres"}[%.0fs]) == 0`,
		time.Since(begun).Seconds()))
	c.Site(t).WantUnchanged(t, len(c.Hosts)+1)
}

// checkAlertForOneCluster stops the leader of stock, and checks that only stock has alerts.
func checkAlertForOneCluster(t *testing.T, c *harness.Cluster, mon monitor.Prometheus) {
	t.Helper()
	harness.Exec(t, c.Host("db2"), "systemctl", "stop", "patroni")
	awaitResults(t, mon, 90*time.Second, `ALERTS{alertname="NoLeader", alertstate="firing"}`, "stock")
	awaitResults(t, mon, 10*time.Second, `count by (cluster) (ALERTS{alertstate="firing"})`, "stock")
	harness.Run(t, "status", "-v", "-i", c.Inventory(), "--output", "text").Want(t, harness.ExitRefused).
		WantOutput(t, "orders: healthy").WantOutput(t, "stock: unhealthy").WantOutput(t, "NoLeader: stock has no leader")
	harness.Run(t, "status", "-i", c.Inventory(), "-l", "orders").Want(t, 0)
}

// awaitResults waits until a query has one result for each of these clusters, and no other.
func awaitResults(t *testing.T, p monitor.Prometheus, within time.Duration, query string, clusters ...string) {
	t.Helper()
	harness.Eventually(t, within, func(ctx context.Context) error {
		replies, err := p.Query(ctx, "query?query="+url.QueryEscape(query))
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
