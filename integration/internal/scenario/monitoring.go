//go:build integration

package scenario

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/monitor"
)

// CheckMonitoring checks, right after a run, that all targets are scraped and no alert fires.
func CheckMonitoring(t *testing.T, c *harness.Cluster) {
	mon := monitor.Prometheus{Host: c.Host("mon1")}
	mon.AwaitTargets(t, 7+3+3+3+3+2+2) // hosts, servers, poolers, Patroni, etcd, HAProxy, and the two programs on mon1
	mon.WantNoAlerts(t)
	harness.Must(t, mon.Copy(t.Context(), harness.Testdata(t), "/root", "backup_alerts.yml"))
	addresses := strings.ReplaceAll(string(harness.ReadFile(t, harness.Testdata(t, "address_alerts.yml"))), "10.0.0.20",
		c.Entry().String())
	_, err := mon.Feed(t.Context(), strings.NewReader(addresses), "tee", "/root/address_alerts.yml")
	harness.Must(t, err)
	harness.Exec(t, mon.Host, "promtool", "test", "rules", "/root/backup_alerts.yml", "/root/address_alerts.yml")
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0)
}
