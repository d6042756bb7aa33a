//go:build integration

package cluster

import (
	"context"
	"errors"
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
	readStates := func(h *lab.Host) string {
		return harness.Exec(t, h, "journalctl", "--unit=keepalived", "--output=cat", "--grep=Entering")
	}
	first := findAddressHolder(t, c)
	before := readStates(first)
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
	harness.Eventually(t, 30*time.Second, func(context.Context) error {
		if readStates(first) == before {
			return errors.New("keepalived has not lost the address")
		}
		return nil
	})

	c.Site(t).Want(t, 0)
	holder := findAddressHolder(t, c)
	before = readStates(holder)
	w := c.StartWriting(t, "networkd")
	restart(holder)
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "systemd-networkd restarts", handoverGap)
	if now := findAddressHolder(t, c); now != holder || readStates(holder) != before {
		t.Errorf("%s had the address, and now %s:\n%s", holder.Name, now.Name, readStates(holder))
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
	harness.AwaitAnswer(t, db, "postgres",
		"SELECT pg_catalog.pg_read_file('/proc/self/limits') ~ 'core file size +1 +1 +bytes'", "t")
	c.AwaitMembers(t, 2*time.Minute)
	limits := harness.Exec(t, db, "sh", "-ec", `grep core /proc/$(pgrep -x etcd)/limits
		systemd-run --unit=pgrun-job --quiet --pipe grep core /proc/self/limits`)
	if strings.Count(strings.Join(strings.Fields(limits), " "), "size 1 1 bytes") != 2 {
		t.Errorf("etcd and a job of pgrun have the limits\n%s", limits)
	}
}
