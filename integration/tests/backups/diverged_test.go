//go:build integration

package backups

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// hideSegment moves a segment from the archive to /var/tmp, and returns where it was.
func hideSegment(t *testing.T, repository *lab.Host, segment string) string {
	t.Helper()
	path := strings.TrimSpace(harness.Exec(t, repository, "find", "/var/lib/pgbackrest/archive", "-name", segment+"-*"))
	harness.Exec(t, repository, "mv", path, "/var/tmp/"+segment)
	return path
}

// TestDivergedSegment starts a replica after a failover, while the archive has the former leader's last segment but not
// yet the new leader's first one. The replica has prefetched the former. Then it restores from that archive.
func TestDivergedSegment(t *testing.T) {
	t.Parallel()
	checkDivergedSegment(t, "diverged", "")
}

func TestDivergedSegmentNewest(t *testing.T) {
	t.Parallel()
	checkDivergedSegment(t, "diverged-newest", "forky")
}

func checkDivergedSegment(t *testing.T, name, release string) {
	hosts := []string{"db1", "db2", "db3", "vote1"}
	c := harness.StartLab(t, lab.Config{Name: name, Release: release, Ready: true, Hosts: hosts})
	text := strings.NewReplacer(
		"  children:\n", "    db3: {ansible_host: 10.0.0.14}\n  children:\n    backup: {hosts: {vote1: {}}}\n",
		"    patroni:\n", "    pgbackrest: {cipher_pass: !file secrets/backups}\n    patroni:\n",
		"db2: {}}", "db2: {}, db3: {}}",
	).Replace(harness.ReadExample(t, "bare-minimum"))
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), text))
	c.Site(t).Want(t, 0)
	former, repository := c.Leader(t), c.Host("vote1")
	replicas := slices.DeleteFunc(c.Databases(), func(h *lab.Host) bool { return h == former })
	successor, late := replicas[0], replicas[1]

	harness.Exec(t, late, "systemctl", "stop", "patroni")
	harness.AwaitAnswer(t, former, "postgres",
		"SELECT current_setting('synchronous_standby_names') ~ '"+late.Name+"'", "f")
	for range 5 { // enough for the replica to prefetch
		switchSegment(t, c)
	}
	harness.SQL(t, former, "CREATE TABLE marks AS SELECT 'shared' AS mark")
	harness.AwaitAnswer(t, successor, "postgres", "TABLE marks", "shared")
	harness.Must(t, former.Iptables(t.Context(), strings.Fields("-I OUTPUT -p tcp --sport 5432 -j DROP")...))
	harness.SQL(t, former, "SET synchronous_commit = local; INSERT INTO marks VALUES ('diverged')")
	diverged := switchSegment(t, c)
	awaitSegment(t, c, repository, diverged, time.Minute)
	archived := hideSegment(t, repository, diverged) // or the successor would replay it
	harness.Must(t, former.Kill(t.Context()))

	harness.AwaitAnswer(t, successor, "postgres", "SELECT pg_is_in_recovery()", "f")
	first := "00000002" + diverged[8:]
	awaitSegment(t, c, repository, first, time.Minute)
	hideSegment(t, repository, first)
	harness.Exec(t, repository, "mv", "/var/tmp/"+diverged, archived)
	harness.SQL(t, successor, "SET synchronous_commit = local; INSERT INTO marks VALUES ('new')")
	// The miss of the first segment would empty the spool, so pgrun does not get to see it.
	const proof = "/var/lib/postgresql/spooled"
	harness.Exec(t, late, "sed", "-i", fmt.Sprintf(`1a case $2 in %s) exit 1 ;; %s) for i in $(seq 100); do `+
		`[ -s %[3]s ] || find pg_wal/archive_status/prefetch -name $2 | grep . >%[3]s || sleep 0.1; done; esac`,
		first, diverged, proof), "/etc/pgbackrest/wal")
	harness.Exec(t, late, "systemctl", "start", "patroni")
	harness.AwaitAnswer(t, late, "postgres", "SELECT string_agg(mark, ' ' ORDER BY mark) FROM marks", "new shared")
	if !strings.Contains(harness.Exec(t, late, "cat", proof), diverged) {
		t.Errorf("%s was not in the spool when the replica asked for it", diverged)
	}
	harness.Must(t, c.Start(t.Context(), former))
	checkRestoreEndsAtTheFork(t, c, first)
}

// checkRestoreEndsAtTheFork restores while the archive lacks the first segment of timeline 2. The row from before the
// failover is then only in the diverged segment.
func checkRestoreEndsAtTheFork(t *testing.T, c *harness.Cluster, missing string) {
	c.AwaitMembers(t, 2*time.Minute)
	awaitSegment(t, c, c.Host("vote1"), switchSegment(t, c), time.Minute)
	restore := func(args ...string) harness.Result {
		return harness.Run(t, append([]string{"restore.yml", "-i", c.Inventory(), "-e", "consent=minimum"}, args...)...)
	}
	restore("-e", "latest=true").Want(t, harness.ExitRefused).WantMentions(t, missing)
	restore("-e", "latest=incomplete").Want(t, 0)
	for _, h := range c.Databases() {
		harness.AwaitAnswer(t, h, "postgres", "SELECT string_agg(mark, ' ' ORDER BY mark) FROM marks", "shared")
	}
	harness.Run(t, "backup-verify.yml", "-i", c.Inventory()).Want(t, 0)
}
