//go:build integration

package deployment

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestFirewall bootstraps a cluster with firewalls, and then gives a host rules that lock pgrun out. The host "other"
// is in no group, so pgrun does not touch it.
func TestFirewall(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "firewall", Ready: true, Hosts: []string{"db1", "lb1", "other"}})
	firewall := filepath.Join(t.TempDir(), "walls.yml")
	harness.WriteFile(t, firewall, "all: {vars: {firewall: {enabled: true}}}\n")
	c.Site(t, "-i", firewall).Want(t, 0)
	c.Site(t, "-i", firewall).WantUnchanged(t, len(c.Hosts)-1)
	for _, step := range []struct {
		name string
		do   func(*testing.T, *harness.Cluster, string)
	}{
		{"open", checkOpenPorts},
		{"reboot", closedAfterAReboot},
		{"locked out", lockedOut},
		{"locked out and killed", lockedOutAndKilled},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, c, firewall) }) {
			return
		}
	}
	c.Site(t, "-i", firewall).WantUnchanged(t, len(c.Hosts)-1)
}

// canReach reports whether one host can connect to a port of another.
func canReach(ctx context.Context, from, to *lab.Host, port int) bool {
	_, err := from.Exec(ctx, "timeout", "3", "bash", "-c", "exec 3<>/dev/tcp/"+to.Address.String()+"/"+strconv.Itoa(port))
	return err == nil
}

func checkOpenPorts(t *testing.T, c *harness.Cluster, _ string) {
	db, balancer, other := c.Host("db1"), c.Host("lb1"), c.Host("other")
	harness.Exec(t, db, "systemd-run", "--quiet", "--unit=unclaimed", "python3", "-m", "http.server", "9999")
	harness.Eventually(t, 10*time.Second, func(ctx context.Context) error {
		if !canReach(ctx, db, db, 9999) {
			return fmt.Errorf("nothing listens yet")
		}
		return nil
	})
	for _, w := range []struct {
		from, to *lab.Host
		port     int
		open     bool
	}{
		{balancer, db, 9999, false}, // no role claims this port
		{balancer, db, 8008, true}, {other, db, 8008, false},
		{balancer, db, 2379, true}, {balancer, db, 2380, false},
		{other, balancer, 5000, true}, {other, db, 5432, true}, // cluster.networks
		{other, db, 22, true},
	} {
		if got := canReach(t.Context(), w.from, w.to, w.port); got != w.open {
			t.Errorf("%s reaches port %d of %s: %t", w.from.Name, w.port, w.to.Name, got)
		}
	}
	harness.Exec(t, db, "systemctl", "stop", "unclaimed")
}

func closedAfterAReboot(t *testing.T, c *harness.Cluster, firewall string) {
	balancer := c.Host("lb1")
	harness.Must(t, balancer.Kill(t.Context()))
	harness.Must(t, c.Start(t.Context(), balancer))
	harness.Exec(t, balancer, "systemctl", "is-active", "pgrun-firewall")
	c.Site(t, "-i", firewall).WantUnchanged(t, len(c.Hosts)-1)
}

// breakRules makes a host drop the SSH rule whenever it loads rules from pgrun.
func breakRules(t *testing.T, h *lab.Host) {
	harness.Exec(t, h, "sh", "-c",
		`printf '%s\n' '#!/bin/sh' 'if [ "$1 $2" = "--file -" ]; then grep -v \"SSH\" | /usr/sbin/nft --file -; `+
			`else exec /usr/sbin/nft "$@"; fi' > /usr/local/sbin/nft
chmod +x /usr/local/sbin/nft`)
}

// extraPort is an inventory whose rules differ from those in effect.
const extraPort = "all: {vars: {firewall: {enabled: true, allow: [{port: %d, networks: [0.0.0.0/0]}]}}}\n"

func lockedOut(t *testing.T, c *harness.Cluster, _ string) {
	db, other := c.Host("db1"), c.Host("other")
	more := filepath.Join(t.TempDir(), "more.yml")
	harness.WriteFile(t, more, fmt.Sprintf(extraPort, 9100))
	breakRules(t, db)
	before := harness.Exec(t, db, "nft", "list", "table", "inet", "pgrun")
	r := c.Site(t, "-i", more, "--limit", "db1").Want(t, 2).WantOutput(t,
		"the new rules were rolled back: pgrun could not connect to this host any more")
	if after := harness.Exec(t, db, "nft", "list", "table", "inet", "pgrun"); after != before {
		t.Errorf("after %s:\n%s", r.Took, after)
	}
	harness.LogIfSlow(t, "rolling back the rules", r.Took, time.Minute)
	if !canReach(t.Context(), other, db, 22) {
		t.Error("SSH stays closed")
	}
}

// lockedOutAndKilled kills pgrun while it is locked out, so the host must roll back the rules by itself.
func lockedOutAndKilled(t *testing.T, c *harness.Cluster, firewall string) {
	db, other := c.Host("db1"), c.Host("other")
	more := filepath.Join(t.TempDir(), "more.yml")
	harness.WriteFile(t, more, fmt.Sprintf(extraPort, 9101))
	// Drop the new connection instead of rejecting it, so that pgrun keeps waiting.
	harness.Exec(t, db, "sed", "-i", `s/grep -v/sed "s,reject .*,drop," | grep -v/`, "/usr/local/sbin/nft")
	run := harness.Start(t.Context(), t, "site.yml", "-i", c.Inventory(), "-i", more, "--limit", "db1")
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		if canReach(ctx, other, db, 22) {
			return fmt.Errorf("SSH is still open")
		}
		return ctx.Err() // after the deadline, canReach fails without having tried
	})
	harness.Exec(t, db, "sh", "-c", "kill -KILL $(pidof pgrun)")
	harness.Must(t, run.Cmd.Process.Kill())
	run.Wait(t)
	if canReach(t.Context(), other, db, 22) {
		t.Fatal("SSH was open before the host rolled back the rules")
	}
	harness.Eventually(t, 70*time.Second, func(ctx context.Context) error {
		if !canReach(ctx, other, db, 22) {
			return fmt.Errorf("SSH stays closed")
		}
		return nil
	})
	harness.Exec(t, db, "rm", "/usr/local/sbin/nft")
	c.Site(t, "-i", firewall).WantUnchanged(t, len(c.Hosts)-1)
}
