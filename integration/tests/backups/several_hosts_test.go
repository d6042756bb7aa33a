//go:build integration

package backups

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestSeveralBackupHosts loses one of two backup hosts. The other gets all WAL meanwhile, and the lost one catches up
// when it is back.
func TestSeveralBackupHosts(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "several", Ready: true, Hosts: []string{"db1", "db2", "vote1", "backup1"}})
	text := strings.NewReplacer(
		"  children:\n", "    backup1: {ansible_host: 10.0.0.31}\n  children:\n    backup: {hosts: {vote1: {}, backup1: "+
			"{}}}\n",
		"    patroni:\n", "    pgbackrest: {cipher_pass: !file secrets/backups}\n    patroni:\n",
	).Replace(harness.ReadExample(t, "bare-minimum"))
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), text))
	c.Site(t).Want(t, 0)
	c.Site(t).WantUnchanged(t, len(c.Hosts))

	lost, other := c.Host("backup1"), c.Host("vote1")
	promoteWithStalePadding(t, c, lost, other)
	harness.Must(t, lost.Cut(t.Context()))
	for range 3 {
		c.AwaitWritable(t, 10*time.Second)
		awaitSegment(t, c, other, switchSegment(t, c), 3*time.Minute)
	}
	harness.Must(t, lost.Heal(t.Context()))
	awaitSegment(t, c, lost, switchSegment(t, c), 5*time.Minute)

	// The next leader does not archive the WAL of this one. The lost host then needs a new backup, and the other host must
	// have all WAL.
	harness.Must(t, lost.Cut(t.Context()))
	awaitSegment(t, c, other, switchSegment(t, c), 3*time.Minute)
	wantDoneWithoutArchive(t, harness.Run(t, "switchover.yml", "-i", c.Inventory(), "--output", "json"))
	harness.Must(t, lost.Heal(t.Context()))
	awaitSegment(t, c, lost, switchSegment(t, c), 5*time.Minute)
	harness.Run(t, "backup-verify.yml", "-i", c.Inventory(), "-l", other.Name).Want(t, 0)
	harness.Run(t, "backup.yml", "-i", c.Inventory(), "-e", "type=full").Want(t, 0)
	harness.Run(t, "backup-verify.yml", "-i", c.Inventory()).Want(t, 0)
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0)
	c.Site(t).WantUnchanged(t, len(c.Hosts))
}

// wantDoneWithoutArchive checks a run while a repository takes no WAL. No step may fail. The diagnosis fails the run if
// WAL is already overdue by then, and otherwise the run must succeed.
func wantDoneWithoutArchive(t *testing.T, r harness.Result) {
	t.Helper()
	code := 0
	for _, e := range r.Events {
		isAboutArchive := e.Role == "pgbackrest" || strings.Contains(e.Why, "the unarchived WAL fills the disk") ||
			strings.Contains(e.Why, "could not archive its WAL") // the same fault, folded under the lost host
		if e.Event == "status" && e.Step == "diagnosis" && isAboutArchive {
			code = harness.ExitRefused
		}
	}
	for host, n := range r.Want(t, code).Recap(t).Hosts {
		if n.Failed > 0 || n.Unreachable {
			t.Fatalf("the run has failed on %s:\n%s", host, harness.Tail(r.Stdout, 4000))
		}
	}
}

// switchSegment closes the current WAL segment and returns its name.
func switchSegment(t *testing.T, c *harness.Cluster) string {
	t.Helper()
	return harness.SwitchWAL(t, c.Leader(t))
}

// awaitSegment waits until a backup host has a segment.
func awaitSegment(t *testing.T, c *harness.Cluster, h *lab.Host, segment string, within time.Duration) {
	t.Helper()
	began := time.Now()
	harness.Eventually(t, within, func(ctx context.Context) error {
		found, err := h.Exec(ctx, "find", "/var/lib/pgbackrest/archive", "-name", segment+"-*")
		if err == nil && found == "" {
			err = fmt.Errorf("%s does not have %s", h.Name, segment)
		}
		return err
	})
	t.Logf("measured: %s has the segment after %.0f s", h.Name, time.Since(began).Seconds())
}
