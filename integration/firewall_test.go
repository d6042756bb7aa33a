//go:build integration

package integration

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// TestFirewall founds a cluster behind firewalls, and gives a host rules that lock pgrun out. The host other is in no group: pgrun
// leaves it as it is.
func TestFirewall(t *testing.T) {
	t.Parallel()
	c := hosts(t, lab.Config{Name: "firewall", Ready: true, Hosts: []string{"db1", "lb1", "other"}})
	walls := filepath.Join(t.TempDir(), "walls.yml")
	write(t, walls, "all: {vars: {firewall: {enabled: true}}}\n")
	c.site(t, "-i", walls).want(t, 0)
	c.site(t, "-i", walls).unchanged(t, len(c.Hosts)-1)
	for _, step := range []struct {
		name string
		do   func(*testing.T, *cluster, string)
	}{
		{"open", openToThoseItIsFor},
		{"reboot", closedAfterAReboot},
		{"locked out", lockedOut},
		{"locked out and killed", lockedOutAndKilled},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, c, walls) }) {
			return
		}
	}
	c.site(t, "-i", walls).unchanged(t, len(c.Hosts)-1)
}

// reaches reports whether a host can connect to a port of another.
func reaches(ctx context.Context, from, to *lab.Host, port int) bool {
	_, err := from.Exec(ctx, "timeout", "3", "bash", "-c", "exec 3<>/dev/tcp/"+to.Address.String()+"/"+strconv.Itoa(port))
	return err == nil
}

func openToThoseItIsFor(t *testing.T, c *cluster, _ string) {
	db, balancer, other := c.Host("db1"), c.Host("lb1"), c.Host("other")
	on(t, db, "systemd-run", "--quiet", "--unit=unclaimed", "python3", "-m", "http.server", "9999")
	eventually(t, 10*time.Second, func(ctx context.Context) error {
		if !reaches(ctx, db, db, 9999) {
			return fmt.Errorf("nobody listens yet")
		}
		return nil
	})
	for _, w := range []struct {
		from, to *lab.Host
		port     int
		open     bool
	}{
		{balancer, db, 9999, false}, // which no role claims
		{balancer, db, 8008, true}, {other, db, 8008, false},
		{balancer, db, 2379, true}, {balancer, db, 2380, false},
		{other, balancer, 5000, true}, {other, db, 5432, true}, // cluster.networks
		{other, db, 22, true},
	} {
		if got := reaches(t.Context(), w.from, w.to, w.port); got != w.open {
			t.Errorf("%s reaches port %d of %s: %t", w.from.Name, w.port, w.to.Name, got)
		}
	}
	on(t, db, "systemctl", "stop", "unclaimed")
}

func closedAfterAReboot(t *testing.T, c *cluster, walls string) {
	balancer := c.Host("lb1")
	must(t, balancer.Kill(t.Context()))
	must(t, c.Start(t.Context(), balancer))
	on(t, balancer, "systemctl", "is-active", "pgrun-firewall")
	c.site(t, "-i", walls).unchanged(t, len(c.Hosts)-1)
}

// breakRules lets a host forget about SSH whenever it loads rules from pgrun.
func breakRules(t *testing.T, h *lab.Host) {
	on(t, h, "sh", "-c", `printf '%s\n' '#!/bin/sh' 'if [ "$1 $2" = "--file -" ]; then grep -v \"SSH\" | /usr/sbin/nft --file -; else exec /usr/sbin/nft "$@"; fi' > /usr/local/sbin/nft
chmod +x /usr/local/sbin/nft`)
}

// other rules than those that are in effect
const opened = "all: {vars: {firewall: {enabled: true, allow: [{port: %d, networks: [0.0.0.0/0]}]}}}\n"

func lockedOut(t *testing.T, c *cluster, _ string) {
	db, other := c.Host("db1"), c.Host("other")
	more := filepath.Join(t.TempDir(), "more.yml")
	write(t, more, fmt.Sprintf(opened, 9100))
	breakRules(t, db)
	before := on(t, db, "nft", "list", "table", "inet", "pgrun")
	r := c.site(t, "-i", more, "--limit", "db1").want(t, 2).says(t, "the new rules were taken back: pgrun could not connect to this host any more")
	if after := on(t, db, "nft", "list", "table", "inet", "pgrun"); after != before {
		t.Errorf("after %s:\n%s", r.took, after)
	}
	budget(t, "taking the rules back", r.took, time.Minute)
	if !reaches(t.Context(), other, db, 22) {
		t.Error("SSH stays closed")
	}
}

// lockedOutAndKilled leaves the host alone with such rules.
func lockedOutAndKilled(t *testing.T, c *cluster, walls string) {
	db, other := c.Host("db1"), c.Host("other")
	more := filepath.Join(t.TempDir(), "more.yml")
	write(t, more, fmt.Sprintf(opened, 9101))
	// Nobody refuses the new connection, so that pgrun waits for it.
	on(t, db, "sed", "-i", `s/grep -v/sed "s,reject .*,drop," | grep -v/`, "/usr/local/sbin/nft")
	run := begin(t.Context(), t, "site.yml", "-i", c.Inventory(), "-i", more, "--limit", "db1")
	eventually(t, time.Minute, func(ctx context.Context) error {
		if reaches(ctx, other, db, 22) {
			return fmt.Errorf("SSH is still open")
		}
		return ctx.Err() // when the time is up, nobody was asked
	})
	on(t, db, "sh", "-c", "kill -KILL $(pidof pgrun)")
	must(t, run.cmd.Process.Kill())
	run.end(t)
	if reaches(t.Context(), other, db, 22) {
		t.Fatal("SSH was open before the host took the rules back")
	}
	eventually(t, 70*time.Second, func(ctx context.Context) error {
		if !reaches(ctx, other, db, 22) {
			return fmt.Errorf("SSH stays closed")
		}
		return nil
	})
	on(t, db, "rm", "/usr/local/sbin/nft")
	c.site(t, "-i", walls).unchanged(t, len(c.Hosts)-1)
}
