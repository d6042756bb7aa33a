//go:build integration

package integration

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// TestSeveralBackupHosts loses one of two. The other one gets all WAL meanwhile, and the lost one does when it is back.
func TestSeveralBackupHosts(t *testing.T) {
	t.Parallel()
	c := hosts(t, lab.Config{Name: "several", Ready: true, Hosts: []string{"db1", "db2", "vote1", "backup1"}})
	text := strings.NewReplacer(
		"  children:\n", "    backup1: {ansible_host: 10.0.0.31}\n  children:\n    backup: {hosts: {vote1: {}, backup1: {}}}\n",
		"    patroni:\n", "    pgbackrest: {cipher_pass: !file secrets/backups}\n    patroni:\n",
	).Replace(string(read(t, "../playbooks/examples/bare-minimum.yml")))
	must(t, c.Describe(t.Context(), binary(t), text))
	c.site(t).want(t, 0)
	c.site(t).unchanged(t, len(c.Hosts))

	lost, other := c.Host("backup1"), c.Host("vote1")
	must(t, lost.Cut(t.Context()))
	for range 3 {
		c.connects(t, 10*time.Second)
		c.keeps(t, other, c.segment(t), 3*time.Minute)
	}
	must(t, lost.Heal(t.Context()))
	c.keeps(t, lost, c.segment(t), 5*time.Minute)

	// The next leader does not archive what this one has. The lost host needs a backup then, and the other must have it all.
	must(t, lost.Cut(t.Context()))
	c.keeps(t, other, c.segment(t), 3*time.Minute)
	pgrun(t, "switchover.yml", "-i", c.Inventory()).want(t, 0)
	must(t, lost.Heal(t.Context()))
	c.keeps(t, lost, c.segment(t), 5*time.Minute)
	pgrun(t, "backup-verify.yml", "-i", c.Inventory(), "-l", other.Name).want(t, 0)
	pgrun(t, "backup.yml", "-i", c.Inventory(), "-e", "type=full").want(t, 0)
	pgrun(t, "backup-verify.yml", "-i", c.Inventory()).want(t, 0)
	pgrun(t, "status", "-i", c.Inventory()).want(t, 0)
	c.site(t).unchanged(t, len(c.Hosts))
}

// segment ends one of WAL and returns its name.
func (c *cluster) segment(t *testing.T) string {
	t.Helper()
	leader := c.leader(t)
	sql(t, leader, "SELECT pg_create_restore_point('end')") // an empty segment would not end
	return sql(t, leader, "SELECT pg_walfile_name(pg_switch_wal())")
}

// keeps waits until a backup host has a segment.
func (c *cluster) keeps(t *testing.T, h *lab.Host, segment string, within time.Duration) {
	t.Helper()
	began := time.Now()
	eventually(t, within, func(ctx context.Context) error {
		found, err := h.Exec(ctx, "find", "/var/lib/pgbackrest/archive", "-name", segment+"-*")
		if err == nil && found == "" {
			err = fmt.Errorf("%s does not have %s", h.Name, segment)
		}
		return err
	})
	t.Logf("measured: %s has the segment after %.0f s", h.Name, time.Since(began).Seconds())
}
