//go:build integration

package monitoring

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/monitor"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestMonitor builds a monitored cluster with a firewall, and breaks things.
func TestMonitor(t *testing.T) {
	t.Parallel()
	c, mon := startMonitoredLab(t, lab.Config{Name: "monitor", Ready: true})
	c.Site(t).Want(t, 0)
	c.Site(t).WantUnchanged(t, len(c.Hosts))

	mon.AwaitTargets(t, 5+3+1+3+3+1+2) // hosts, servers, pooler, Patroni, etcd, HAProxy, and the two programs on mon1
	mon.WantNoAlerts(t)
	harness.Must(t, mon.Copy(t.Context(), harness.Testdata(t), "/root", "alerts.yml"))
	harness.Exec(t, mon.Host, "promtool", "test", "rules", "/root/alerts.yml")
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0)

	checkAlerts(t, c, mon)
	checkAlarms(t, c, mon)
}

// startMonitoredLab starts a lab with a monitor host, and writes its inventory.
func startMonitoredLab(t *testing.T, config lab.Config) (*harness.Cluster, monitor.Prometheus) {
	t.Helper()
	config.Hosts = []string{"db1", "db2", "db3", "lb1", "mon1"}
	c := harness.StartLab(t, config)
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t),
		string(harness.ReadFile(t, harness.Testdata(t, "monitored.yml")))))
	return c, monitor.Prometheus{Host: c.Host("mon1")}
}

// checkAlerts stops a replica and an exporter, and waits for their alerts to fire and to resolve.
func checkAlerts(t *testing.T, c *harness.Cluster, mon monitor.Prometheus) {
	t.Helper()
	leader, balancer := c.Leader(t), c.Balancers()[0]
	replica := c.Databases()[slices.IndexFunc(c.Databases(), func(h *lab.Host) bool { return h != leader })]
	harness.Exec(t, balancer, "systemctl", "stop", "pgbouncer")
	awaitPendingAlert(t, mon, "ServiceFailed", "pgbouncer.service")
	harness.Exec(t, balancer, "systemctl", "start", "pgbouncer")
	harness.Exec(t, replica, "systemctl", "stop", "patroni")
	harness.Exec(t, balancer, "systemctl", "stop", "prometheus-node-exporter")
	begun := time.Now()
	want := []string{"NoMetrics " + balancer.Name + " node", "NoMetrics " + replica.Name + " patroni", "PostgresDown " +
		replica.Name + " "}
	slices.Sort(want)
	mon.AwaitAlerts(t, 2*time.Minute+30*time.Second, want...)
	t.Logf("measured: alerts that wait for 2 minutes fire after %.0f s", time.Since(begun).Seconds())
	harness.Run(t, "status", "-v", "-i", c.Inventory()).Want(t, harness.ExitRefused).
		WantOutput(t, "PostgreSQL on "+replica.Name+" does not respond")
	c.Site(t).Want(t, 0)
	mon.AwaitAlerts(t, 30*time.Second)
}

// awaitPendingAlert waits until an alert about a service is pending. Nothing else shows that the exporter still reports
// a stopped service.
func awaitPendingAlert(t *testing.T, p monitor.Prometheus, alert, service string) {
	t.Helper()
	harness.Eventually(t, 30*time.Second, func(ctx context.Context) error {
		replies, err := p.Query(ctx, "query?query="+url.QueryEscape(fmt.Sprintf("ALERTS{alertname=%q, name=%q}", alert,
			service)))
		if err == nil && len(replies[0].Data.Result) == 0 {
			err = fmt.Errorf("%s is not pending for %s", alert, service)
		}
		return err
	})
}
