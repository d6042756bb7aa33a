//go:build integration

package monitoring

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/monitor"
)

// checkAlarms causes critical faults. Each alert must fire after its documented delay, and resolve once its runbook is
// followed.
func checkAlarms(t *testing.T, c *harness.Cluster, mon monitor.Prometheus) {
	c.AwaitMembers(t, time.Minute)

	disk := c.Balancers()[0]
	includeMemoryDisks(t, mon)
	filled := time.Now()
	harness.Exec(t, disk, "sh", "-ec", "mkdir /srv/small; mount -t tmpfs -o size=100m small /srv/small; head -c 95M "+
		"/dev/zero >/srv/small/ballast")
	full, filling := "DiskNearlyFull "+disk.Name+" ", "DiskFilling "+disk.Name+" "

	lost := time.Now()
	harness.Exec(t, c.Host("db2"), "systemctl", "stop", "etcd")
	harness.Exec(t, c.Host("db3"), "systemctl", "stop", "etcd")
	awaitAlertsAfter(t, mon, lost, time.Minute, "EtcdNoLeader db1 ")
	awaitAlertsAfter(t, mon, lost, 2*time.Minute, full, "EtcdNoLeader db1 ", "FailsafeMode  ", "NoMetrics db2 etcd",
		"NoMetrics db3 etcd")
	awaitNotifications(t, mon, "DiskNearlyFull", "EtcdNoLeader", "FailsafeMode")
	applyRunbooks(t, c, mon, full)

	leader := c.Leader(t)
	for _, h := range c.Databases() {
		if h != leader {
			harness.Exec(t, h, "systemctl", "stop", "patroni")
		}
	}
	lost = time.Now()
	harness.Exec(t, leader, "systemctl", "stop", "patroni")
	awaitAlertsAfter(t, mon, lost, time.Minute, full, "NoLeader  ", "NoWriterBehindBalancer "+disk.Name+" ")
	awaitNotifications(t, mon, "DiskNearlyFull", "NoLeader")
	applyRunbooks(t, c, mon, full)

	awaitAlertsAfter(t, mon, filled, 10*time.Minute, filling, full)
	awaitNotifications(t, mon, "DiskNearlyFull")
	harness.Exec(t, disk, "rm", "/srv/small/ballast")
	mon.AwaitAlerts(t, slack)
}

// slack allows for a scrape, a rule evaluation and a busy machine.
const slack = 25 * time.Second

// includeMemoryDisks extends the disk alerts to tmpfs, because a container cannot mount other file systems.
func includeMemoryDisks(t *testing.T, p monitor.Prometheus) {
	t.Helper()
	harness.Exec(t, p.Host, "sh", "-ec",
		`sed -n '/^groups:/,/rules:/p; /alert: Disk/,/summary:/p' /etc/prometheus/pgrun/alerts.yml |
sed 's/tmpfs|ramfs/ramfs/' >/etc/prometheus/rules/memory.yml
promtool check rules /etc/prometheus/rules/memory.yml
systemctl reload prometheus`)
}

// awaitAlertsAfter waits until exactly these alerts fire, and checks that they did not fire before the stated delay.
func awaitAlertsAfter(t *testing.T, p monitor.Prometheus, since time.Time, stated time.Duration, want ...string) {
	t.Helper()
	slices.Sort(want)
	p.AwaitAlerts(t, time.Until(since.Add(stated+slack)), want...)
	took := time.Since(since)
	t.Logf("measured: %q fire after %.0f s", want, took.Seconds())
	if took < stated {
		t.Errorf("%q fire after %s, before %s", want, took, stated)
	}
}

// awaitNotifications waits until Alertmanager routes exactly these alerts to the on-call receiver. The others are
// inhibited or not critical.
func awaitNotifications(t *testing.T, p monitor.Prometheus, want ...string) {
	t.Helper()
	harness.Eventually(t, slack, func(ctx context.Context) error {
		out, err := p.Exec(ctx, "amtool", "--alertmanager.url=http://127.0.0.1:9093", "--output=json", "alert", "query")
		if err != nil {
			return err
		}
		var list []struct {
			Labels    map[string]string
			Receivers []struct{ Name string }
		}
		if err := json.Unmarshal([]byte(out), &list); err != nil {
			return err
		}
		var got []string
		for _, a := range list {
			if !strings.Contains(a.Receivers[0].Name, "on duty") {
				return fmt.Errorf("%v is for %v", a.Labels, a.Receivers)
			}
			got = append(got, a.Labels["alertname"])
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			return fmt.Errorf("%q are sent, want %q", got, want)
		}
		return nil
	})
}

// applyRunbooks follows the runbooks, and waits until only the disk alert is left.
func applyRunbooks(t *testing.T, c *harness.Cluster, mon monitor.Prometheus, left string) {
	t.Helper()
	begun := time.Now()
	c.Site(t).Want(t, 0)
	mon.AwaitAlerts(t, time.Minute, left) // Patroni is in failsafe mode for some time after etcd is back
	t.Logf("measured: the alerts resolve %.0f s after the start of site.yml", time.Since(begun).Seconds())
}
