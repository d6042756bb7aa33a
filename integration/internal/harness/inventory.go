//go:build integration || bench

package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

func StartExample(t *testing.T, name string, config lab.Config) *Cluster {
	t.Helper()
	config.Name, config.Ready = name, config.Ready || !config.Older
	c := StartLab(t, config)
	Must(t, c.Describe(t.Context(), Binary(t), PostponeBackups(ReadExample(t, name))))
	c.Site(t).Want(t, 0)
	c.Site(t).WantUnchanged(t, len(c.Hosts))
	c.AwaitWritable(t, 10*time.Second)
	return c
}

// PostponeBackups schedules an inventory's backups and restore test for twelve hours from now. Otherwise the 01:00
// backup would disturb a test that runs at that time.
func PostponeBackups(inventory string) string {
	at := time.Now().UTC().Add(12 * time.Hour).Format("15:04")
	schedule := fmt.Sprintf(`schedule: {full: "Sun %[1]s", diff: "Mon..Sat %[1]s", trial: "Sun %[1]s"}`, at)
	return strings.ReplaceAll(inventory, "pgbackrest: {cipher_pass:", "pgbackrest: {"+schedule+", cipher_pass:")
}

// Overlay writes a second inventory with additional variables for the database hosts, and returns its path.
func (c *Cluster) Overlay(t *testing.T, vars string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "overlay.yml")
	text := "postgres:\n  vars:\n    " + strings.ReplaceAll(strings.TrimSpace(vars), "\n", "\n    ") + "\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// RewriteInventory replaces strings in the inventory. pairs alternates old and new strings.
func (c *Cluster) RewriteInventory(t *testing.T, pairs ...string) {
	t.Helper()
	text := string(ReadFile(t, c.Inventory()))
	for pair := range slices.Chunk(pairs, 2) {
		if !strings.Contains(text, pair[0]) {
			t.Fatalf("the inventory has no %q", pair[0])
		}
		text = strings.ReplaceAll(text, pair[0], pair[1])
	}
	WriteFile(t, c.Inventory(), text)
}

// StartAsyncCluster deploys three members with asynchronous replication. etcd and the repository are on vote1.
func StartAsyncCluster(t *testing.T, name string) *Cluster {
	t.Helper()
	c := StartLab(t, lab.Config{Name: name, Ready: true, Hosts: []string{"db1", "db2", "db3", "vote1"}})
	text, _, _ := strings.Cut(ReadExample(t, "bare-minimum"), "  hosts:\n")
	text = strings.Replace(text, "    patroni:\n", "    patroni:\n      synchronous_mode: off\n", 1) +
		`    pgbackrest: {cipher_pass: !file secrets/backups}
  hosts:
    vote1: {ansible_host: 10.0.0.31}
  children:
    etcd: {hosts: {vote1: {}}}
    backup: {hosts: {vote1: {}}}
    postgres:
      hosts:
        db1: {ansible_host: 10.0.0.11}
        db2: {ansible_host: 10.0.0.12}
        db3: {ansible_host: 10.0.0.13}
`
	Must(t, c.Describe(t.Context(), Binary(t), text))
	c.Site(t).Want(t, 0)
	return c
}
