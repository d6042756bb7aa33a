//go:build integration

package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// TestAlarms causes what wakes people, expects every alert in the time that it states, and its end after what its runbook says.
func TestAlarms(t *testing.T) {
	t.Parallel()
	c, mon := watched(t, lab.Config{Name: "alarms", Ready: true})
	c.site(t).want(t, 0)
	mon.scrapes(t, 5+3+1+3+3+1+2) // as in TestMonitor
	c.whole(t, time.Minute)

	disk := c.Balancers()[0]
	mon.countsMemory(t)
	filled := time.Now()
	on(t, disk, "sh", "-ec", "mkdir /srv/small; mount -t tmpfs -o size=100m small /srv/small; head -c 95M /dev/zero >/srv/small/ballast")
	full, filling := "DiskNearlyFull "+disk.Name+" ", "DiskFilling "+disk.Name+" "

	lost := time.Now()
	on(t, c.Host("db2"), "systemctl", "stop", "etcd")
	on(t, c.Host("db3"), "systemctl", "stop", "etcd")
	mon.firesAfter(t, lost, time.Minute, "EtcdNoLeader db1 ")
	mon.firesAfter(t, lost, 2*time.Minute, full, "EtcdNoLeader db1 ", "FailsafeMode  ", "NoMetrics db2 etcd", "NoMetrics db3 etcd")
	mon.sends(t, "DiskNearlyFull", "EtcdNoLeader", "FailsafeMode")
	c.repaired(t, mon, full)

	leader := c.leader(t)
	for _, h := range c.Databases() {
		if h != leader {
			on(t, h, "systemctl", "stop", "patroni")
		}
	}
	lost = time.Now()
	on(t, leader, "systemctl", "stop", "patroni")
	mon.firesAfter(t, lost, time.Minute, full, "NoLeader  ", "NoWriterBehindBalancer "+disk.Name+" ")
	mon.sends(t, "DiskNearlyFull", "NoLeader")
	c.repaired(t, mon, full)

	mon.firesAfter(t, filled, 10*time.Minute, filling, full)
	mon.sends(t, "DiskNearlyFull")
	on(t, disk, "rm", "/srv/small/ballast")
	mon.fires(t, slack)
}

// slack is for a scrape, an evaluation and a machine that is busy.
const slack = 25 * time.Second

// countsMemory has the alerts about disks fire for those in memory: a container can mount no others.
func (p prometheus) countsMemory(t *testing.T) {
	t.Helper()
	on(t, p.Host, "sh", "-ec", `sed -n '/^groups:/,/rules:/p; /alert: Disk/,/summary:/p' /etc/prometheus/pgrun/alerts.yml |
sed 's/tmpfs|ramfs/ramfs/' >/etc/prometheus/rules/memory.yml
promtool check rules /etc/prometheus/rules/memory.yml
systemctl reload prometheus`)
}

// firesAfter waits until exactly these alerts fire, and expects them no sooner than they state.
func (p prometheus) firesAfter(t *testing.T, since time.Time, stated time.Duration, want ...string) {
	t.Helper()
	slices.Sort(want)
	p.fires(t, time.Until(since.Add(stated+slack)), want...)
	took := time.Since(since)
	t.Logf("measured: %q fire after %.0f s", want, took.Seconds())
	if took < stated {
		t.Errorf("%q fire after %s, before %s", want, took, stated)
	}
}

// sends waits until Alertmanager tells who is on duty of exactly these: the others are inhibited, or no reason to wake anybody.
func (p prometheus) sends(t *testing.T, want ...string) {
	t.Helper()
	eventually(t, slack, func(ctx context.Context) error {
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

// repaired does what the runbooks say, and waits until only the alert about the disk is left.
func (c *cluster) repaired(t *testing.T, mon prometheus, left string) {
	t.Helper()
	begun := time.Now()
	c.site(t).want(t, 0)
	mon.fires(t, time.Minute, left) // Patroni is in failsafe mode for some time after etcd is back
	t.Logf("measured: the alerts end %.0f s after the beginning of site.yml", time.Since(begun).Seconds())
}
