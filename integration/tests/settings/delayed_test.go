//go:build integration

package settings

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// writeDelayOverlay writes a second inventory that makes one host a delayed replica.
func writeDelayOverlay(t *testing.T, host, delay string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "delay.yml")
	harness.WriteFile(t, path, fmt.Sprintf("postgres: {hosts: {%s: {patroni: {recovery_min_apply_delay: %s}}}}\n", host,
		delay))
	return path
}

// TestDelayedReplica follows a delayed replica from the bootstrap through planned maintenance and a failover.
func TestDelayedReplica(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "delayed", Ready: true})
	db3, hour := c.Host("db3"), writeDelayOverlay(t, "db3", "1h")
	run := func(t *testing.T, playbook string, args ...string) harness.Result {
		return harness.Run(t, append([]string{playbook, "-i", c.Inventory(), "-i", hour}, args...)...)
	}
	const orders, receiver = "SELECT count(*) FROM orders", "SELECT status FROM pg_stat_wal_receiver"
	c.Site(t, "-i", hour).Want(t, 0)
	t.Run("bootstrapped", func(t *testing.T) {
		c.Site(t, "-i", hour).WantUnchanged(t, len(c.Hosts))
		t.Log(run(t, "status").Want(t, 0).Stdout)
		run(t, "switchover.yml", "-e", "to=db3").Want(t, harness.ExitRefused).WantOutput(t, "it is a delayed replica")
	})
	t.Run("removed and set on the leader", func(t *testing.T) {
		harness.InApp(t, c.Leader(t), "CREATE TABLE orders AS SELECT generate_series(1, 100) id")
		c.Site(t).Want(t, 0)
		harness.AwaitAnswer(t, db3, "app", orders, "100")
		c.AwaitSyncReplicaNamed(t, "db3")
		harness.Run(t, "switchover.yml", "-i", c.Inventory(), "-e", "to=db3").Want(t, 0)
		c.Site(t, "-i", hour).Want(t, harness.ExitRefused).WantOutput(t, "run `pgrun switchover.yml")
		run(t, "switchover.yml").Want(t, 0)
		c.Site(t, "-i", hour, "--check").Want(t, harness.ExitWouldChange)
		c.Site(t, "-i", hour).Want(t, 0)
	})
	t.Run("rows are recovered", func(t *testing.T) { recoverRows(t, c, db3) })
	lower := c.Overlay(t, "postgres: {parameters: {max_connections: 60}}")
	t.Run("planned work", func(t *testing.T) {
		harness.Eventually(t, time.Minute, func(context.Context) error { // the manual's commands have restarted db3
			if r := run(t, "status"); r.Code != 0 {
				return fmt.Errorf("status reports:\n%s", r.Stdout)
			}
			return nil
		})
		run(t, "switchover.yml").Want(t, 0)
		c.Site(t, "-i", hour, "-i", lower).Want(t, 0)
		c.Site(t, "-i", hour, "-i", lower).WantUnchanged(t, len(c.Hosts))
		run(t, "restart.yml", "-i", lower, "-e", "force=true").Want(t, 0)
		t.Log(run(t, "status", "-i", lower).Want(t, 0).Stdout)
	})
	t.Run("failover", func(t *testing.T) {
		consent := "consent=" + harness.SQL(t, db3, "SHOW cluster_name")
		run(t, "drill.yml", "-i", lower, "-e", "kill=leader", "-e", consent).Want(t, 0)
		harness.AwaitAnswer(t, db3, "app", orders, "100")
	})
	second := writeDelayOverlay(t, "db3", "1s")
	t.Run("it replays after the delay", func(t *testing.T) {
		harness.InApp(t, c.Leader(t), "CREATE TABLE later AS SELECT 1")
		c.Site(t, "-i", second, "-i", lower).Want(t, 0)
		harness.AwaitAnswer(t, db3, "app", "SELECT count(*) FROM later", "1")
		harness.AwaitAnswer(t, db3, "app", receiver, "streaming")
	})
	t.Run("without WAL it is unhealthy", func(t *testing.T) {
		rule := []string{"OUTPUT", "-p", "tcp", "--dport", "5432", "!", "-o", "lo", "-j", "REJECT"}
		harness.Must(t, db3.Iptables(t.Context(), append([]string{"-I"}, rule...)...))
		harness.SQL(t, db3, "SELECT pg_terminate_backend(pid) FROM pg_stat_wal_receiver")
		status := []string{"status", "-i", c.Inventory(), "-i", second}
		// The leader's WAL sender exits after wal_sender_timeout. Only -v shows the effects of the blocked port.
		harness.Eventually(t, 3*time.Minute, func(context.Context) error {
			if out := harness.Run(t, append(status, "-v")...).Stdout; !strings.Contains(out, "no more") {
				return fmt.Errorf("status reports:\n%s", out)
			}
			return nil
		})
		harness.Run(t, status...).Want(t, harness.ExitRefused).WantMentions(t, "db3 cannot connect to port 5432")
		harness.Must(t, db3.Iptables(t.Context(), append([]string{"-D"}, rule...)...))
	})
}

// recoverRows runs the recovery commands of docs/clones.md#a-delayed-replica.
func recoverRows(t *testing.T, c *harness.Cluster, delayed *lab.Host) {
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllSubmatch(harness.ReadFile(t,
		harness.RepoPath(t, "docs/clones.md")), -1)
	leader := c.Leader(t)
	change := func(statement string) {
		harness.InApp(t, leader, statement)
		end := harness.SQL(t, leader, "SELECT pg_current_wal_flush_lsn()")
		harness.AwaitAnswer(t, delayed, "postgres", "SELECT pg_last_wal_receive_lsn() >= '"+end+"'", "t")
	}
	rescue := func(script, want string) {
		harness.Exec(t, delayed, "sh", "-ec", script)
		dump := harness.Exec(t, delayed, "cat", "/root/orders.sql") + "\n"
		_, err := leader.Feed(t.Context(), strings.NewReader(dump), "runuser", "-u", "postgres", "--", "psql", "app")
		harness.Must(t, err)
		harness.AwaitAnswer(t, leader, "app", "SELECT count(*) FROM orders", want)
	}
	change("DELETE FROM orders")
	rescue(string(blocks[0][1]), "100")

	change("INSERT INTO orders VALUES (101)")
	moment := harness.SQL(t, leader, "SELECT clock_timestamp()")
	change("DROP TABLE orders")
	rescue(strings.NewReplacer(
		"/var/lib/postgresql/17/production", harness.SQL(t, delayed, "SHOW data_directory"),
		"postgresql/17/bin", "postgresql/"+c.Postgres()+"/bin", "2026-11-21 14:05:00+00", moment,
	).Replace(string(blocks[1][1])), "101")
}

// TestDelayedReplicaWithBackups delays a replica of a cluster that has backups, poolers and a monitor host.
func TestDelayedReplicaWithBackups(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{
		Name: "delayed-backups", Ready: true, Hosts: []string{"db1", "db2", "db3", "lb1", "lb2", "backup1", "mon1"},
	})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t),
		harness.PostponeBackups(harness.ReadExample(t, "production"))))
	// the first host, which would otherwise be the backup's source
	db1, hour := c.Host("db1"), writeDelayOverlay(t, "db1", "1h")
	run := func(t *testing.T, playbook string, args ...string) harness.Result {
		return harness.Run(t, append([]string{playbook, "-i", c.Inventory(), "-i", hour}, args...)...)
	}
	c.Site(t, "-i", hour).Want(t, 0)
	t.Run("backup", func(t *testing.T) {
		if r := run(t, "backup.yml").Want(t, 0); strings.Contains(r.Stdout, "The backup from a replica failed") {
			t.Error(r.Stdout)
		}
		run(t, "status").Want(t, 0)
	})
	t.Run("restore", func(t *testing.T) {
		harness.InApp(t, c.Leader(t), "CREATE TABLE orders AS SELECT 1")
		run(t, "restore.yml", "-e", "latest=true", "-e", "consent=production").Want(t, 0)
		harness.AwaitAnswer(t, db1, "app", "SELECT count(*) FROM orders", "1")
	})
	t.Run("reinit", func(t *testing.T) {
		run(t, "reinit.yml", "-e", "host=db1").Want(t, 0)
		harness.AwaitAnswer(t, db1, "app", "SHOW recovery_min_apply_delay", "1h")
	})
	t.Run("upgrade", func(t *testing.T) {
		harness.InApp(t, c.Leader(t), "DELETE FROM orders")
		run(t, "switchover.yml").Want(t, 0)
		run(t, "rolling-upgrade.yml").Want(t, 0)
		harness.AwaitAnswer(t, db1, "app", "SELECT count(*) FROM orders", "1")
	})
	t.Run("no alert", func(t *testing.T) {
		const asked = `pg_delay_replaying == 1 and on (instance) pgrun_replay_delay_seconds{member="db1"} ` +
			`unless on () ALERTS{alertname=~"PostgresDown|Replica.*|NoSynchronousStandby"}`
		harness.Eventually(t, 2*time.Minute, func(ctx context.Context) error {
			out, err := c.Host("mon1").Exec(ctx, "promtool", "query", "instant", "http://127.0.0.1:9090", asked)
			if err == nil && !strings.Contains(out, "db1") {
				err = fmt.Errorf("Prometheus returns %q", out)
			}
			return err
		})
	})
}
