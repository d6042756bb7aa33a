//go:build integration

package integration

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// delaying writes a second inventory that delays one host.
func delaying(t *testing.T, host, delay string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "delay.yml")
	write(t, path, fmt.Sprintf("postgres: {hosts: {%s: {patroni: {recovery_min_apply_delay: %s}}}}\n", host, delay))
	return path
}

// answersSoon waits until a query on a host has an answer.
func answersSoon(t *testing.T, h *lab.Host, database, query, want string) {
	t.Helper()
	eventually(t, time.Minute, func(ctx context.Context) error {
		got, err := h.Exec(ctx, "runuser", "-u", "postgres", "--", "psql", "-XAtq", "-d", database, "-c", query)
		if err == nil && strings.TrimSpace(got) != want {
			err = fmt.Errorf("%s on %s: %q, want %q", query, h.Name, got, want)
		}
		return err
	})
}

// TestDelayedReplica follows a delayed replica from the founding through planned work and a failover.
func TestDelayedReplica(t *testing.T) {
	t.Parallel()
	c := hosts(t, lab.Config{Name: "delayed", Ready: true})
	db3, hour := c.Host("db3"), delaying(t, "db3", "1h")
	run := func(t *testing.T, playbook string, args ...string) result {
		return pgrun(t, append([]string{playbook, "-i", c.Inventory(), "-i", hour}, args...)...)
	}
	const orders, receiver = "SELECT count(*) FROM orders", "SELECT status FROM pg_stat_wal_receiver"
	c.site(t, "-i", hour).want(t, 0)
	t.Run("founded", func(t *testing.T) {
		c.site(t, "-i", hour).unchanged(t, len(c.Hosts))
		t.Log(run(t, "status").want(t, 0).stdout)
		run(t, "switchover.yml", "-e", "to=db3").want(t, gateRefused).says(t, "it is a delayed replica")
	})
	t.Run("removed and set on the leader", func(t *testing.T) {
		inApp(t, c.leader(t), "CREATE TABLE orders AS SELECT generate_series(1, 100) id")
		c.site(t).want(t, 0)
		answersSoon(t, db3, "app", orders, "100")
		c.counts(t, "db3")
		pgrun(t, "switchover.yml", "-i", c.Inventory(), "-e", "to=db3").want(t, 0)
		c.site(t, "-i", hour).want(t, gateRefused).says(t, "run switchover.yml")
		run(t, "switchover.yml").want(t, 0)
		c.site(t, "-i", hour, "--check").want(t, wouldChange)
		c.site(t, "-i", hour).want(t, 0)
	})
	t.Run("rows come back", func(t *testing.T) { rowsComeBack(t, c, db3) })
	lower := c.overlay(t, "postgres: {parameters: {max_connections: 60}}")
	t.Run("planned work", func(t *testing.T) {
		eventually(t, time.Minute, func(context.Context) error { // the manual's commands have restarted db3
			if r := run(t, "status"); r.code != 0 {
				return fmt.Errorf("status says:\n%s", r.stdout)
			}
			return nil
		})
		run(t, "switchover.yml").want(t, 0)
		c.site(t, "-i", hour, "-i", lower).want(t, 0)
		c.site(t, "-i", hour, "-i", lower).unchanged(t, len(c.Hosts))
		run(t, "restart.yml", "-i", lower, "-e", "force=true").want(t, 0)
		t.Log(run(t, "status", "-i", lower).want(t, 0).stdout)
	})
	t.Run("failover", func(t *testing.T) {
		consent := "consent=" + sql(t, db3, "SHOW cluster_name")
		run(t, "drill.yml", "-i", lower, "-e", "kill=leader", "-e", consent).want(t, 0)
		answersSoon(t, db3, "app", orders, "100")
	})
	second := delaying(t, "db3", "1s")
	t.Run("it follows when the delay is over", func(t *testing.T) {
		inApp(t, c.leader(t), "CREATE TABLE later AS SELECT 1")
		c.site(t, "-i", second, "-i", lower).want(t, 0)
		answersSoon(t, db3, "app", "SELECT count(*) FROM later", "1")
		answersSoon(t, db3, "app", receiver, "streaming")
	})
	t.Run("without WAL it is not well", func(t *testing.T) {
		rule := []string{"OUTPUT", "-p", "tcp", "--dport", "5432", "!", "-o", "lo", "-j", "REJECT"}
		must(t, db3.Iptables(t.Context(), append([]string{"-I"}, rule...)...))
		sql(t, db3, "SELECT pg_terminate_backend(pid) FROM pg_stat_wal_receiver")
		// The leader's sender ends after wal_sender_timeout.
		eventually(t, 3*time.Minute, func(context.Context) error {
			if out := pgrun(t, "status", "-i", c.Inventory(), "-i", second).stdout; !strings.Contains(out, "no more") {
				return fmt.Errorf("status says:\n%s", out)
			}
			return nil
		})
		must(t, db3.Iptables(t.Context(), append([]string{"-D"}, rule...)...))
	})
}

// rowsComeBack runs the commands of the manual.
func rowsComeBack(t *testing.T, c *cluster, delayed *lab.Host) {
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllSubmatch(read(t, "../docs/delayed-replica.md"), -1)
	leader := c.leader(t)
	change := func(statement string) {
		inApp(t, leader, statement)
		end := sql(t, leader, "SELECT pg_current_wal_flush_lsn()")
		answersSoon(t, delayed, "postgres", "SELECT pg_last_wal_receive_lsn() >= '"+end+"'", "t")
	}
	rescue := func(script, want string) {
		on(t, delayed, "sh", "-ec", script)
		dump := on(t, delayed, "cat", "/root/orders.sql") + "\n"
		_, err := leader.Feed(t.Context(), strings.NewReader(dump), "runuser", "-u", "postgres", "--", "psql", "app")
		must(t, err)
		answersSoon(t, leader, "app", "SELECT count(*) FROM orders", want)
	}
	change("DELETE FROM orders")
	rescue(string(blocks[0][1]), "100")

	change("INSERT INTO orders VALUES (101)")
	moment := sql(t, leader, "SELECT clock_timestamp()")
	change("DROP TABLE orders")
	rescue(strings.NewReplacer(
		"/var/lib/postgresql/17/production", sql(t, delayed, "SHOW data_directory"),
		"postgresql/17/bin", "postgresql/"+c.Postgres()+"/bin", "2026-11-21 14:05:00+00", moment,
	).Replace(string(blocks[1][1])), "101")
}

// TestDelayedReplicaWithBackups delays a replica of a cluster that has backups, poolers and a monitor host.
func TestDelayedReplicaWithBackups(t *testing.T) {
	t.Parallel()
	c := hosts(t, lab.Config{
		Name: "delayed-backups", Ready: true, Hosts: []string{"db1", "db2", "db3", "lb1", "lb2", "backup1", "mon1"},
	})
	must(t, c.Describe(t.Context(), binary(t), laterBackups(string(read(t, "../playbooks/examples/production.yml")))))
	db1, hour := c.Host("db1"), delaying(t, "db1", "1h") // the first, which a backup would take
	run := func(t *testing.T, playbook string, args ...string) result {
		return pgrun(t, append([]string{playbook, "-i", c.Inventory(), "-i", hour}, args...)...)
	}
	c.site(t, "-i", hour).want(t, 0)
	t.Run("backup", func(t *testing.T) {
		if r := run(t, "backup.yml").want(t, 0); strings.Contains(r.stdout, "No replica could") {
			t.Error(r.stdout)
		}
		run(t, "status").want(t, 0)
	})
	t.Run("restore", func(t *testing.T) {
		inApp(t, c.leader(t), "CREATE TABLE orders AS SELECT 1")
		run(t, "restore.yml", "-e", "latest=true", "-e", "consent=production").want(t, 0)
		answersSoon(t, db1, "app", "SELECT count(*) FROM orders", "1")
	})
	t.Run("reinit", func(t *testing.T) {
		run(t, "reinit.yml", "-e", "host=db1").want(t, 0)
		answersSoon(t, db1, "app", "SHOW recovery_min_apply_delay", "1h")
	})
	t.Run("upgrade", func(t *testing.T) {
		inApp(t, c.leader(t), "DELETE FROM orders")
		run(t, "switchover.yml").want(t, 0)
		run(t, "rolling-upgrade.yml").want(t, 0)
		answersSoon(t, db1, "app", "SELECT count(*) FROM orders", "1")
	})
	t.Run("no alert", func(t *testing.T) {
		const asked = `pg_delay_replaying == 1 and on (instance) pgrun_replay_delay_seconds{member="db1"} ` +
			`unless on () ALERTS{alertname=~"PostgresDown|Replica.*|NoSynchronousStandby"}`
		eventually(t, 2*time.Minute, func(ctx context.Context) error {
			out, err := c.Host("mon1").Exec(ctx, "promtool", "query", "instant", "http://127.0.0.1:9090", asked)
			if err == nil && !strings.Contains(out, "db1") {
				err = fmt.Errorf("Prometheus answers %q", out)
			}
			return err
		})
	})
}
