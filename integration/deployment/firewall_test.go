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

// TestFirewall founds a cluster behind firewalls, and gives a host rules that lock pgrun out. The host other is in no
// group: pgrun leaves it as it is.
func TestFirewall(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "firewall", Ready: true, Hosts: []string{"db1", "lb1", "other"}})
	walls := filepath.Join(t.TempDir(), "walls.yml")
	harness.WriteFile(t, walls, "all: {vars: {firewall: {enabled: true}}}\n")
	c.Site(t, "-i", walls).Want(t, 0)
	c.Site(t, "-i", walls).WantUnchanged(t, len(c.Hosts)-1)
	for _, step := range []struct {
		name string
		do   func(*testing.T, *harness.Cluster, string)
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
	c.Site(t, "-i", walls).WantUnchanged(t, len(c.Hosts)-1)
}

// reaches reports whether a host can connect to a port of another.
func reaches(ctx context.Context, from, to *lab.Host, port int) bool {
	_, err := from.Exec(ctx, "timeout", "3", "bash", "-c", "exec 3<>/dev/tcp/"+to.Address.String()+"/"+strconv.Itoa(port))
	return err == nil
}

func openToThoseItIsFor(t *testing.T, c *harness.Cluster, _ string) {
	db, balancer, other := c.Host("db1"), c.Host("lb1"), c.Host("other")
	harness.Exec(t, db, "systemd-run", "--quiet", "--unit=unclaimed", "python3", "-m", "http.server", "9999")
	harness.Eventually(t, 10*time.Second, func(ctx context.Context) error {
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
	harness.Exec(t, db, "systemctl", "stop", "unclaimed")
}

func closedAfterAReboot(t *testing.T, c *harness.Cluster, walls string) {
	balancer := c.Host("lb1")
	harness.Must(t, balancer.Kill(t.Context()))
	harness.Must(t, c.Start(t.Context(), balancer))
	harness.Exec(t, balancer, "systemctl", "is-active", "pgrun-firewall")
	c.Site(t, "-i", walls).WantUnchanged(t, len(c.Hosts)-1)
}

// breakRules lets a host forget about SSH whenever it loads rules from pgrun.
func breakRules(t *testing.T, h *lab.Host) {
	harness.Exec(t, h, "sh", "-c",
		`printf '%s\n' '#!/bin/sh' 'if [ "$1 $2" = "--file -" ]; then grep -v \"SSH\" | /usr/sbin/nft --file -; `+
			`else exec /usr/sbin/nft "$@"; fi' > /usr/local/sbin/nft
chmod +x /usr/local/sbin/nft`)
}

// other rules than those that are in effect
const opened = "all: {vars: {firewall: {enabled: true, allow: [{port: %d, networks: [0.0.0.0/0]}]}}}\n"

func lockedOut(t *testing.T, c *harness.Cluster, _ string) {
	db, other := c.Host("db1"), c.Host("other")
	more := filepath.Join(t.TempDir(), "more.yml")
	harness.WriteFile(t, more, fmt.Sprintf(opened, 9100))
	breakRules(t, db)
	before := harness.Exec(t, db, "nft", "list", "table", "inet", "pgrun")
	r := c.Site(t, "-i", more, "--limit", "db1").Want(t, 2).WantOutput(t,
		"the new rules were rolled back: pgrun could not connect to this host any more")
	if after := harness.Exec(t, db, "nft", "list", "table", "inet", "pgrun"); after != before {
		t.Errorf("after %s:\n%s", r.Took, after)
	}
	harness.CheckBudget(t, "taking the rules back", r.Took, time.Minute)
	if !reaches(t.Context(), other, db, 22) {
		t.Error("SSH stays closed")
	}
}

// lockedOutAndKilled leaves the host alone with such rules.
func lockedOutAndKilled(t *testing.T, c *harness.Cluster, walls string) {
	db, other := c.Host("db1"), c.Host("other")
	more := filepath.Join(t.TempDir(), "more.yml")
	harness.WriteFile(t, more, fmt.Sprintf(opened, 9101))
	// Nobody refuses the new connection, so that pgrun waits for it.
	harness.Exec(t, db, "sed", "-i", `s/grep -v/sed "s,reject .*,drop," | grep -v/`, "/usr/local/sbin/nft")
	run := harness.Start(t.Context(), t, "site.yml", "-i", c.Inventory(), "-i", more, "--limit", "db1")
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		if reaches(ctx, other, db, 22) {
			return fmt.Errorf("SSH is still open")
		}
		return ctx.Err() // when the time is up, nobody was asked
	})
	harness.Exec(t, db, "sh", "-c", "kill -KILL $(pidof pgrun)")
	harness.Must(t, run.Cmd.Process.Kill())
	run.Wait(t)
	if reaches(t.Context(), other, db, 22) {
		t.Fatal("SSH was open before the host took the rules back")
	}
	harness.Eventually(t, 70*time.Second, func(ctx context.Context) error {
		if !reaches(ctx, other, db, 22) {
			return fmt.Errorf("SSH stays closed")
		}
		return nil
	})
	harness.Exec(t, db, "rm", "/usr/local/sbin/nft")
	c.Site(t, "-i", walls).WantUnchanged(t, len(c.Hosts)-1)
}
