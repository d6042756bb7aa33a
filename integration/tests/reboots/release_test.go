//go:build integration

package reboots

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// createNames has characters whose lower() Debian 13's glibc changes, and others whose order its ICU changes.
const createNames = `CREATE COLLATION english (locale = 'en_US.UTF-8');
CREATE TABLE by_glibc (n text COLLATE english);
INSERT INTO by_glibc SELECT chr(c) || 'a' FROM generate_series(33, 69000) c
  WHERE c < 12000 OR c BETWEEN 42800 AND 43100 OR c > 68800;
CREATE UNIQUE INDEX ON by_glibc (lower(n), n);
CREATE TABLE by_icu (n text COLLATE "en-US-x-icu" PRIMARY KEY);
INSERT INTO by_icu SELECT n FROM by_glibc;
CREATE EXTENSION amcheck; GRANT SELECT ON by_glibc, by_icu TO app; ANALYZE`

func buildWithNames(t *testing.T, c *harness.Cluster) {
	t.Helper()
	c.RewriteInventory(t, "{name: app, owner: app}", "{name: app, owner: app}, {name: english, locale: en_US.UTF-8}")
	c.Site(t).Want(t, 0)
	asPostgres(t, c.Leader(t), "psql", "-v", "ON_ERROR_STOP=1", "-d", "app", "-c", createNames)
}

func asPostgres(t *testing.T, h *lab.Host, argv ...string) string {
	t.Helper()
	return strings.TrimSpace(harness.Exec(t, h, append([]string{"runuser", "-u", "postgres", "--"}, argv...)...))
}

func checkIndexes(t *testing.T, h *lab.Host, major string) {
	t.Helper()
	asPostgres(t, h, "/usr/lib/postgresql/"+major+"/bin/pg_amcheck", "--heapallindexed", "--schema=public", "app")
}

// TestNextRelease follows "A new release of the system" in docs/system-upgrade.md.
func TestNextRelease(t *testing.T) {
	t.Parallel()
	m := startMachinesOf(t, lab.Config{
		Name: "release", Release: "bookworm", Ready: true, Hosts: []string{"db1", "db2", "db3", "lb1"},
	})
	buildWithNames(t, m.Cluster)
	leader := m.Leader(t)
	m.run(t, "rolling-upgrade.yml").Want(t, 0)
	m.run(t, "system-upgrade.yml", "-e", "outage=true").Want(t, 0)
	harness.Run(t, "exec", "-i", m.Inventory(), "all", "-b", "-m", "shell", "-a",
		`find /etc/apt -name "*.list" -o -name "*.sources" | xargs sed -i s/bookworm/trixie/g`).Want(t, 0)
	m.run(t, "system-upgrade.yml").Want(t, harness.ExitRefused).WantMentions(t, "offer Debian 13", "release=13")
	// The lab has a single balancer, whose reboot is an outage.
	m.run(t, "system-upgrade.yml", "-e", "release=13", "-e", "outage=true", "-l", "lb1").Want(t, 0)

	traffic := m.StartWriting(t, "release")
	m.run(t, "system-upgrade.yml", "-e", "release=13").Want(t, harness.ExitRefused).
		WantMentions(t, "rebuilds 1 index", "reindex=true")
	m.run(t, "system-upgrade.yml", "-e", "release=13", "-l", "all,!"+leader.Name).Want(t, 0)
	mixed := harness.Run(t, "status", "-i", m.Inventory()).Want(t, harness.ExitRefused)
	mixed.WantOutput(t, "glibc 2.41 instead of 2.36").WantOutput(t, "debian 12").WantOutput(t, "debian 13")
	t.Log(mixed.Stdout)
	m.run(t, "switchover.yml").Want(t, harness.ExitRefused).WantMentions(t, "reindex=true")
	m.run(t, "system-upgrade.yml", "-e", "release=13", "-e", "reindex=true").Want(t, 0)
	m.run(t, "system-upgrade.yml", "-e", "release=13").WantUnchanged(t, 4)
	checkIndexes(t, m.Leader(t), "15")
	harness.AwaitAnswer(t, leader, "app", "SHOW enable_indexscan", "on")
	m.run(t, "rolling-upgrade.yml").Want(t, 0)
	m.Site(t).Want(t, 0)
	m.run(t, "status").Want(t, 0)

	m.RewriteInventory(t, "postgres_version: 15", "postgres_version: 17")
	m.run(t, "major-upgrade.yml", "-e", "rehearse=true").Want(t, 0).WantMentions(t, "another release of ICU")
	m.run(t, "major-upgrade.yml", "-e", "consent=test-release").Want(t, 0)
	m.run(t, "major-upgrade.yml", "-e", "finish=true", "-e", "consent=test-release").Want(t, 0)
	m.AwaitMembers(t, time.Minute)
	traffic.Finish(t, "the change of release", 30*time.Second)
	for _, name := range []string{"db1", "db2", "db3"} {
		checkIndexes(t, m.Host(name), "17")
	}
	m.Site(t).WantUnchanged(t, 4)
	m.run(t, "status").Want(t, 0)
}

// pretendGlibc makes the watch see another release, which takes seconds where a real upgrade takes minutes.
func pretendGlibc(t *testing.T, h *lab.Host) {
	t.Helper()
	harness.Exec(t, h, "sh", "-ec", `rm /usr/bin/getconf; printf '#!/bin/sh\necho glibc 2.99\n' >/usr/bin/getconf
chmod 755 /usr/bin/getconf; sed -i "/^Package: libc6$/,/^$/s/^Version: .*/Version: 2.99-1/" /var/lib/dpkg/status`)
	harness.AwaitAnswer(t, h, "app", "SHOW enable_indexscan", "off")
}

func TestFailoverWithAnotherGlibc(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "glibc", Ready: true, Hosts: []string{"db1", "db2", "db3", "lb1"}})
	buildWithNames(t, c)
	first := c.Leader(t)
	replicas := slices.DeleteFunc(slices.Clone(c.Hosts[:3]), func(h *lab.Host) bool { return h == first })
	differing, same := replicas[0], replicas[1]
	// The duplicates stand for those that a new order reveals.
	asPostgres(t, first, "psql", "-d", "app", "-c", `CREATE FUNCTION fold(text) RETURNS text IMMUTABLE RETURN $1;
CREATE TABLE folded (n text COLLATE english); INSERT INTO folded VALUES ('a'), ('A');
CREATE UNIQUE INDEX ON folded (fold(n));
CREATE OR REPLACE FUNCTION fold(text) RETURNS text IMMUTABLE RETURN lower($1)`)
	pretendGlibc(t, differing)
	awaitStatus := func(code int, text string) {
		t.Helper()
		harness.Eventually(t, time.Minute, func(context.Context) error {
			if r := harness.Run(t, "status", "-i", c.Inventory()); r.Code != code || !r.Mentions(text) {
				return fmt.Errorf("status exits with %d:\n%s", r.Code, r.Output())
			}
			return nil
		})
	}
	awaitStatus(harness.ExitRefused, "glibc 2.99 instead of")
	c.Site(t).WantUnchanged(t, 4)
	harness.Run(t, "switchover.yml", "-i", c.Inventory(), "-e", "to="+differing.Name).Want(t, harness.ExitRefused).
		WantMentions(t, "would rebuild 2 indexes", "reindex=true")

	traffic := c.StartWriting(t, "glibc")
	harness.Must(t, first.Kill(t.Context()))
	harness.AwaitAnswer(t, same, "postgres", "SELECT pg_is_in_recovery()", "f")
	traffic.Finish(t, "a failover beside a member that differs", 10*time.Second)
	harness.Must(t, first.PowerOn(t.Context()))
	c.AwaitMembers(t, 2*time.Minute)

	harness.Run(t, "failover.yml", "-i", c.Inventory(), "-e", "from="+same.Name, "-e", "to="+differing.Name,
		"-e", "consent=test-glibc").Want(t, harness.ExitRefused).WantOutput(t, "[collation-rebuild]")
	awaitStatus(harness.ExitRefused, "could not create unique index")
	if err := harness.WriteThroughPool(t, c.Endpoint(t, 5000)); err == nil || !strings.Contains(err.Error(), "pg_hba") {
		t.Errorf("a client of the stale database got %v", err)
	}
	harness.AwaitAnswer(t, first, "app", "SHOW enable_indexscan", "off")
	asPostgres(t, differing, "psql", "-d", "app", "-c", "DELETE FROM folded WHERE n = 'A'")
	c.AwaitWritable(t, time.Minute)
	checkIndexes(t, differing, "17")
	harness.AwaitAnswer(t, differing, "app", "SHOW enable_indexscan", "on")
}
