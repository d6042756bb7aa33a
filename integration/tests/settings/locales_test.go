//go:build integration

package settings

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const (
	germanCluster = "patroni: {locale: de_DE.UTF-8, icu_locale: de-DE}\n"
	manyLocales   = germanCluster + `postgres:
  parameters: {lc_monetary: en_US.utf8, lc_messages: de_DE.UTF-8}
  databases:
    - {name: swedish, locale: sv_SE.UTF-8, settings: {lc_time: fr_FR.UTF-8}}
    - {name: euro, locale: de_DE@euro, encoding: LATIN9}
    - {name: icu, icu_locale: sv_SE-u-kn-true, icu_rules: "&z < b", tablespace: pg_default}
    - {name: builtin, builtin_locale: C.UTF-8}
`
	sorted = "SELECT string_agg(w, '' ORDER BY w) FROM unnest(ARRAY['z', U&'\\00E4', 'b', 'A']) w"
)

// TestLocales bootstraps a cluster with a locale that no host has, and adds databases with other locales while it runs.
// It also checks that a locale created by hand reaches a replica and the backup host.
func TestLocales(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "locales", Ready: true, Hosts: []string{"db1", "db2", "backup1"}})
	text := strings.NewReplacer(
		"  children:\n", "  children:\n    backup: {hosts: {backup1: {}}}\n",
		"    patroni:\n", "    pgbackrest: {cipher_pass: !file secrets/backups}\n    patroni:\n",
		"vote1", "backup1",
	).Replace(harness.ReadExample(t, "bare-minimum"))
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), text))
	c.Site(t, "-i", c.Overlay(t, "patroni: {locale: de_DR.UTF-8}")).Want(t, harness.ExitRefused).WantOutput(t,
		"did you mean")
	c.Site(t, "-i", c.Overlay(t, germanCluster)).Want(t, 0)
	leader, replica := c.Leader(t), c.Host("db1")
	if leader.Name == replica.Name {
		replica = c.Host("db2")
	}
	const started = "SELECT pg_postmaster_start_time()"
	before := harness.SQL(t, leader, started) + harness.SQL(t, replica, started)
	all := c.Overlay(t, manyLocales)
	t.Run("declared", func(t *testing.T) { declaredLocales(t, c, all) })
	t.Run("by hand", func(t *testing.T) { localeByHand(t, c, all, leader, replica) })
	if after := harness.SQL(t, leader, started) + harness.SQL(t, replica, started); after != before {
		t.Errorf("the servers started at %s, and then at %s", before, after)
	}
	t.Run("restore test", func(t *testing.T) {
		harness.Run(t, "backup-verify.yml", "-i", c.Inventory(), "-i", all).Want(t, 0)
	})
	t.Run("a copy logs in English", func(t *testing.T) {
		harness.Run(t, "backup.yml", "-i", c.Inventory(), "-i", all).Want(t, 0) // with the German setting
		harness.Run(t, "restore-copy.yml", "-i", c.Inventory(), "-i", all, "-e", "name=never").WantMentions(t,
			"the archive ended before")
	})
	t.Run("reinit", func(t *testing.T) {
		harness.Exec(t, replica, "rm", "-r", "/usr/lib/locale/de_DE.utf8", "/usr/lib/locale/da_DK.utf8")
		harness.Run(t, "reinit.yml", "-i", c.Inventory(), "-i", all, "-e", "host="+replica.Name).Want(t, 0)
		awaitResult(t, replica, "danish", sorted, "Abzä")
	})
	t.Run("restore", func(t *testing.T) {
		harness.Exec(t, replica, "rm", "-r", "/usr/lib/locale/sv_SE.utf8")
		harness.Run(t, "restore.yml", "-i", c.Inventory(), "-i", all, "-e", "latest=true", "-e", "consent=minimum").Want(t, 0)
		for _, h := range c.Databases() {
			awaitResult(t, h, "swedish", sorted, "Abzä")
			awaitResult(t, h, "icu", sorted, "Azbä")
			awaitResult(t, h, "postgres", "SHOW lc_messages", "de_DE.UTF-8")
		}
	})
	t.Run("upgrade of the C library", func(t *testing.T) {
		harness.Exec(t, replica, "dpkg-reconfigure", "-f", "noninteractive", "locales")
		if archive := harness.Exec(t, replica, "localedef", "--list-archive"); !strings.Contains(archive, "sv_SE.utf8") {
			t.Errorf("the archive has %s", archive)
		}
		awaitResult(t, replica, "swedish", sorted, "Abzä")
	})
}

func declaredLocales(t *testing.T, c *harness.Cluster, all string) {
	c.Site(t, "-i", all, "--check").Want(t, harness.ExitWouldChange)
	c.Site(t, "-i", all).Want(t, 0)
	for _, h := range c.Databases() {
		awaitResult(t, h, "postgres", "SELECT datlocale FROM pg_database WHERE datname = 'template1'", "de-DE")
		awaitResult(t, h, "postgres", "SELECT 1::money", "$1.00")
		awaitResult(t, h, "swedish", "SELECT to_char(date '2026-01-01', 'TMmonth')", "janvier")
		for database, want := range map[string]string{
			"postgres": "Aäbz", "swedish": "Abzä", "euro": "Aäbz", "icu": "Azbä", "builtin": "Abzä",
		} {
			awaitResult(t, h, database, sorted, want)
		}
	}
	c.Site(t, "-i", all).WantUnchanged(t, len(c.Hosts))
}

// localeByHand creates a locale as a directory on the leader, and in the locale archive of a running replica.
func localeByHand(t *testing.T, c *harness.Cluster, all string, leader, replica *lab.Host) {
	harness.Exec(t, leader, "localedef", "--no-archive", "-i", "da_DK", "-f", "UTF-8", "da_DK.UTF-8")
	harness.SQL(t, leader, "CREATE DATABASE danish LOCALE_PROVIDER libc LOCALE 'da_DK.UTF-8' TEMPLATE template0")
	awaitStatusCause(t, c, "lacks the locale da_DK.UTF-8")
	harness.Exec(t, replica, "localedef", "-i", "da_DK", "-f", "UTF-8", "da_DK.UTF-8")
	awaitStatusCause(t, c, "was generated after the server started")
	c.Site(t, "-i", all).Want(t, 0)
	awaitResult(t, replica, "danish", sorted, "Abzä")
	harness.Exec(t, c.Host("backup1"), "test", "-d", "/usr/lib/locale/da_DK.utf8")
	c.Site(t, "-i", all).WantUnchanged(t, len(c.Hosts))
	harness.Run(t, "status", "-i", c.Inventory(), "-i", all).Want(t, 0)
}

// awaitResult waits until a query returns want, since a replica may not have the database yet.
func awaitResult(t *testing.T, h *lab.Host, database, query, want string) {
	t.Helper()
	harness.Eventually(t, 20*time.Second, func(ctx context.Context) error {
		got, err := h.Exec(ctx, "runuser", "-u", "postgres", "--", "env", "PGCLIENTENCODING=UTF8",
			"psql", "-XAtq", "-d", database, "-c", query)
		if err == nil && strings.TrimSpace(got) != want {
			err = fmt.Errorf("%s on %s returns %q, not %q", database, h.Name, got, want)
		}
		return err
	})
}
