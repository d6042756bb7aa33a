//go:build integration

package settings

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// startSmallCluster starts members beside one host for everything else. pairs are replaced in the inventory.
func startSmallCluster(t *testing.T, config lab.Config, postgres string, pairs ...string) *harness.Cluster {
	t.Helper()
	text := `all:
  vars:
    cluster: {name: small}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key}
    pgbackrest: {cipher_pass: !file secrets/backups}
    haproxy: {statistics_password: !file secrets/statistics}
    patroni:
      rto: fast
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
    postgres:
      roles: [{name: app, password: !file secrets/app, replication: true}]
      databases: [{name: app, owner: app}]
      ` + postgres + `
  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12}
    lb1: {ansible_host: 10.0.0.21}
  children:
    etcd: {hosts: {lb1: {}}}
    postgres: {hosts: {db1: {}, db2: {}}}
    balancers: {hosts: {lb1: {}}}
    backup: {hosts: {lb1: {}}}
`
	config.Ready, config.Hosts = true, []string{"db1", "db2", "lb1"}
	c := harness.StartLab(t, config)
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(text)))
	c.RewriteInventory(t, pairs...)
	c.Site(t).Want(t, 0)
	return c
}

// TestUpkeep floods the leader's log, and then causes the shutdown that PostgreSQL never finishes.
func TestUpkeep(t *testing.T) {
	t.Parallel()
	c := startSmallCluster(t, lab.Config{Name: "upkeep"}, "log_max_mb: 16")
	leader := c.Leader(t)
	harness.SQL(t, leader, "DO $$BEGIN FOR i IN 1..4000 LOOP RAISE LOG '%', repeat('x', 10000); END LOOP; END$$")
	harness.Eventually(t, 2*time.Minute, func(ctx context.Context) error {
		_, err := leader.Exec(ctx, "sh", "-ec", `ls -l /var/log/postgresql >&2
test "$(du -sm /var/log/postgresql | cut -f1)" -le 16
! ls -l /proc/$(pgrep -f '^postgres: .* logger')/fd | grep deleted`)
		return err
	})
	harness.SQL(t, leader, "DO $$BEGIN RAISE WARNING 'after the flood'; END$$")
	harness.Run(t, "logs", "-i", c.Inventory(), "--service", "postgres").Want(t, 0).WantMentions(t, "after the flood")
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0)

	harness.StopBeforeRedo(t, leader)
	harness.Exec(t, leader, "timeout", "90", "systemctl", "stop", "patroni")
	logged := harness.Exec(t, leader, "journalctl", "-o", "cat", "-u", "pgrun-postgres-upkeep")
	if t.Log(logged); !strings.Contains(logged, "immediate shutdown") || !strings.Contains(logged, "deleted postgresql-") {
		t.Error("the timer has not logged both actions")
	}
	c.Site(t).Want(t, 0)
	c.Site(t).WantUnchanged(t, len(c.Hosts))
}
