//go:build integration

package cluster

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestUbuntuDefaults gives the hosts of a running cluster what Ubuntu has by default.
func TestUbuntuDefaults(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "ubuntu", Ready: true, Hosts: []string{"db1", "lb1", "lb2"}})
	c.Site(t).Want(t, 0)
	t.Run("networkd restarts", func(t *testing.T) { restartNetworkd(t, c) })
	t.Run("core dumps are piped", func(t *testing.T) { pipeCoreDumps(t, c) })
	c.Site(t).WantUnchanged(t, len(c.Hosts))
}

// restartNetworkd first shows that systemd-networkd removes the virtual IP, unless site.yml has run.
func restartNetworkd(t *testing.T, c *harness.Cluster) {
	restart := func(h *lab.Host) {
		harness.Exec(t, h, "sh", "-c", "systemctl restart systemd-networkd && "+
			"/usr/lib/systemd/systemd-networkd-wait-online --interface eth0 --timeout 30")
	}
	first := findAddressHolder(t, c)
	for _, h := range c.Balancers() {
		// Like netplan, write below /run. The lab's gateway stays, for apt.
		harness.Exec(t, h, "sh", "-c", `mkdir -p /run/systemd/network &&
			printf '[Match]\nName=eth0\n[Network]\nAddress=%s\nGateway=%s\n' "$0" "$1" >/run/systemd/network/10-lab.network`,
			fmt.Sprintf("%s/%d", h.Address, c.Subnet.Bits()), c.Subnet.Addr().Next().String())
		if h != first {
			restart(h)
		}
	}
	restart(first)
	harness.Eventually(t, 30*time.Second, func(ctx context.Context) error {
		_, err := first.Exec(ctx, "journalctl", "--unit=keepalived", "--grep=no longer has|Entering BACKUP STATE$")
		return err
	})

	c.Site(t).Want(t, 0)
	holder := findAddressHolder(t, c)
	readChanges := func() string {
		return harness.Exec(t, holder, "journalctl", "--unit=keepalived", "--output=cat", "--grep=Entering")
	}
	before := readChanges()
	w := c.StartWriting(t, "networkd")
	restart(holder)
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "systemd-networkd restarts", handoverGap)
	if now := findAddressHolder(t, c); now != holder || readChanges() != before {
		t.Errorf("%s had the address, and now %s:\n%s", holder.Name, now.Name, readChanges())
	}
}

// pipeCoreDumps shows one host another core_pattern. The setting itself belongs to the machine, and stays as it is.
func pipeCoreDumps(t *testing.T, c *harness.Cluster) {
	db := c.Host("db1")
	harness.Exec(t, db, "sh", "-ec", `echo '|/usr/share/apport/apport' >/run/core_pattern
		mount --bind -o ro /run/core_pattern /proc/sys/kernel/core_pattern`)
	before := c.Invocations(t)
	for _, e := range c.Site(t).Want(t, 0).Events {
		if e.Event == "warning" && strings.Contains(e.Why, "pgrun_core.conf") {
			t.Errorf("%s warns: %s", e.Host, e.Why)
		}
	}
	c.WantNoRestarts(t, before)
	c.CheckHealthy(t)

	harness.Exec(t, db, "systemctl", "restart", "etcd", "patroni")
	c.AwaitMembers(t, 2*time.Minute)
	limits := harness.Exec(t, db, "sh", "-ec", `
		grep core /proc/$(pgrep -o -x postgres)/limits /proc/$(pgrep -x etcd)/limits
		systemd-run --unit=pgrun-job --quiet --pipe grep core /proc/self/limits`)
	if strings.Count(strings.Join(strings.Fields(limits), " "), "size 1 1 bytes") != 3 {
		t.Errorf("PostgreSQL, etcd and a job of pgrun have the limits\n%s", limits)
	}
}
