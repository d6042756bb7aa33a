//go:build integration

package cluster

import (
	"context"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestSafeDefaults checks that the inventory of pgrun init loses no data, and gives no client another's rows.
func TestSafeDefaults(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{
		Name: "defaults", Ready: true, KeepsDefaults: true, Hosts: strings.Fields("db1 db2 db3 lb1 lb2 backup1"),
	})
	text := harness.PostponeBackups(c.WithBackupHost(c.Named(harness.ReadExample(t, "reference"))))
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), text))
	c.Site(t).Want(t, 0)
	for _, step := range []struct {
		name string
		do   func(*testing.T, *harness.Cluster)
	}{
		{"tenants", keepTenantsApart},
		{"idle sessions", switchOverPastIdleSessions},
		{"a role in transaction mode", poolOneRole},
		{"unlogged tables", keepUnloggedRows},
		{"backups", keepLastGoodBackup},
		{"a former primary", keepFormerPrimary},
		{"closed databases", keepUnloggedOfClosedDatabases},
	} {
		t.Run(step.name, func(t *testing.T) {
			c.AwaitMembers(t, time.Minute)
			c.AwaitWritable(t, time.Minute)
			step.do(t, c)
		})
	}
}

func openSessions(t *testing.T, at client.Endpoint, count int) (sessions []*pgx.Conn) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for range count {
		conn, err := at.Connect(ctx)
		harness.Must(t, err)
		t.Cleanup(func() { _ = conn.Close(context.Background()) })
		_, err = conn.Exec(ctx, "SELECT")
		harness.Must(t, err)
		sessions = append(sessions, conn)
	}
	return sessions
}

func keepTenantsApart(t *testing.T, c *harness.Cluster) {
	first := c.Endpoint(t, 0)
	first.URI = strings.TrimSpace(runOn(t, c, "connect", "--output", "string").Want(t, 0).Stdout) +
		"&options=-c%20statement_timeout%3D5s"
	_, err := openSessions(t, first, 1)[0].Exec(t.Context(), `
CREATE TABLE docs AS VALUES ('0'), ('1');
ALTER TABLE docs ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE POLICY own ON docs USING (column1 = current_setting('app.tenant', true))`)
	harness.Must(t, err)
	for _, at := range []client.Endpoint{first, c.Endpoint(t, 6432)} {
		for range 20 {
			sessions := openSessions(t, at, 3)
			for tenant, conn := range sessions[:2] {
				_, err := conn.Exec(t.Context(), "SELECT set_config('app.tenant', $1, false)", strconv.Itoa(tenant))
				harness.Must(t, err)
			}
			for i, want := range []string{"0", "1", ""} {
				var got string
				harness.Must(t, sessions[i].QueryRow(t.Context(), "SELECT coalesce(max(column1), '') FROM docs").Scan(&got))
				if got != want {
					t.Fatalf("the client of tenant %q has read the row of %q", want, got)
				}
				harness.Must(t, sessions[i].Close(t.Context()))
			}
		}
	}
}

func switchOverPastIdleSessions(t *testing.T, c *harness.Cluster) {
	openSessions(t, c.Endpoint(t, 6432), 160) // of max_connections 200, through one of two poolers
	w := harness.WriteTo(t, c.Endpoint(t, 6432), "session")
	t.Log(runOn(t, c, "switchover.yml").Want(t, 0).Stdout)
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "a switchover beside 160 idle sessions", 5*time.Second)
}

func poolOneRole(t *testing.T, c *harness.Cluster) {
	c.RewriteInventory(t, "processes: 2", "roles: [{name: app, pool_mode: transaction}]\n      processes: 2")
	c.RewriteInventory(t, "- {name: readers,",
		"- {name: viewer, password: !file secrets/app, member_of: [readers]}\n            - {name: readers,")
	c.Site(t).Want(t, 0)
	c.Site(t).WantUnchanged(t, len(c.Hosts))
	sessions, viewer := openSessions(t, c.Endpoint(t, 6432), 300), c.Endpoint(t, 6432)
	viewer.User = "viewer"
	openSessions(t, viewer, 10) // these keep the pause from completing
	runUnderPooledClient(t, c, "mixed", "switchover.yml").Want(t, 0)
	for _, conn := range sessions {
		_, err := conn.Exec(t.Context(), "SELECT pg_current_xact_id()")
		harness.Must(t, err)
	}
	runOn(t, c, "reconnect.yml", "-e", "disconnect=true").Want(t, 0)
	if _, err := sessions[0].Exec(t.Context(), "SELECT"); err == nil {
		t.Error("a client is still connected")
	}
	openSessions(t, c.Endpoint(t, 6432), 10)
}

// fillDuringSwitchover gives an unlogged table its rows while the switchover waits for the replicas' replay.
func fillDuringSwitchover(t *testing.T, c *harness.Cluster) {
	t.Helper()
	leader, replicas := splitMembers(t, c)
	harness.AppSQL(t, leader, "CREATE UNLOGGED TABLE carts (n int); CREATE TABLE held AS SELECT 1 AS n")
	for _, h := range replicas {
		harness.AwaitAnswer(t, h, "app", "SELECT count(*) FROM pg_class WHERE relname = 'held'", "1")
		harness.Exec(t, h, "systemd-run", "--uid=postgres", "psql", "-d", "app", "-c", "SELECT pg_sleep(20) FROM held")
		harness.AwaitAnswer(t, h, "app", "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'", "1")
	}
	harness.AppSQL(t, leader, "ALTER TABLE held ADD m int; INSERT INTO held SELECT generate_series(1, 1e6)")
	run := harness.Start(t.Context(), t, "switchover.yml", "-i", c.Inventory())
	harness.AppSQL(t, leader, "SELECT pg_sleep(8); INSERT INTO carts SELECT generate_series(1, 1000)")
	t.Log(run.Wait(t).Want(t, harness.ExitRefused).WantMentions(t, "app.public.carts").Stdout)
}

func keepUnloggedRows(t *testing.T, c *harness.Cluster) {
	leader := c.Leader(t)
	fillDuringSwitchover(t, c)
	c.RewriteInventory(t, "max_connections: 200", "max_connections: 200, wal_level: logical")
	t.Log(runOn(t, c, "site.yml", "--check").Want(t, harness.ExitWouldChange).Stdout)
	c.Site(t).Want(t, 0)
	if got := harness.AppSQL(t, c.Leader(t), "SELECT current_setting('wal_level'), count(*) FROM carts"); got !=
		"logical|1000" {
		t.Fatalf("wal_level and rows: %s", got)
	}
	started := c.PostmasterStartTimes(t)
	for _, args := range [][]string{
		{"switchover.yml"}, {"reboot.yml"}, {"remove-node.yml", "-e", "host=" + leader.Name},
		{"drill", "--kill", "leader", "--yes", c.Name},
	} {
		t.Log(runOn(t, c, args...).Want(t, harness.ExitRefused).
			WantMentions(t, `lose_unlogged: ["app.public.carts"]`).Output())
	}
	if now := c.PostmasterStartTimes(t); !maps.Equal(now, started) {
		t.Errorf("a refused run has restarted a server: %v, before %v", now, started)
	}
	c.RewriteInventory(t, "rto: norm", "rto: norm\n          lose_unlogged: [app.public.carts]")
	if r := runOn(t, c, "switchover.yml").Want(t, 0); strings.Contains(r.Output(), "unlogged") {
		t.Errorf("an expendable table is warned of:\n%s", r.Output())
	}
}

// keepUnloggedOfClosedDatabases has tables that no query can list. An empty one with an index does not count.
func keepUnloggedOfClosedDatabases(t *testing.T, c *harness.Cluster) {
	for _, h := range c.Databases() {
		harness.Exec(t, h, "install", "-d", "-o", "postgres", "-m", "700", "/srv/aside")
	}
	harness.Exec(t, c.Leader(t), "runuser", "-u", "postgres", "--", "psql", "-v", "ON_ERROR_STOP=1",
		"-c", "CREATE TABLESPACE aside LOCATION '/srv/aside'",
		"-c", "CREATE DATABASE filled", "-c", "CREATE DATABASE spaced", "-c", "CREATE DATABASE unused",
		"-c", `\c filled`, "-c", "CREATE UNLOGGED TABLE cache AS SELECT 1",
		"-c", `\c spaced`, "-c", "CREATE UNLOGGED TABLE cache TABLESPACE aside AS SELECT 1",
		"-c", `\c unused`, "-c", "CREATE UNLOGGED TABLE cache (id serial PRIMARY KEY, note text)",
		"-c", `\c postgres`, "-c", "ALTER DATABASE filled ALLOW_CONNECTIONS false",
		"-c", "ALTER DATABASE spaced ALLOW_CONNECTIONS false", "-c", "ALTER DATABASE unused ALLOW_CONNECTIONS false")
	const advised = `lose_unlogged: ["app.public.carts","filled.*","spaced.*"]`
	t.Log(runOn(t, c, "switchover.yml").Want(t, harness.ExitRefused).WantMentions(t, advised).Output())
	c.RewriteInventory(t, "lose_unlogged: [app.public.carts]", advised)
	runOn(t, c, "switchover.yml").Want(t, 0)
}

func keepLastGoodBackup(t *testing.T, c *harness.Cluster) {
	repository := c.Host("backup1")
	backUp := func(want int) {
		t.Helper()
		harness.Exec(t, repository, "systemctl", "start", "pgrun-backup@full")
		info := harness.Exec(t, repository, "runuser", "-u", "postgres", "pgbackrest", "info")
		if strings.Count(info, "full backup:") != want {
			t.Fatalf("want %d full backups:\n%s", want, info)
		}
	}
	harness.AppSQL(t, c.Leader(t), "CREATE TABLE cold AS SELECT generate_series(1, 5000)")
	harness.AppSQL(t, c.Leader(t), "VACUUM FREEZE cold")
	c.RewriteInventory(t, "pgbackrest: {", "pgbackrest: {keep_full: 1, ")
	c.Site(t).Want(t, harness.ExitRefused).WantMentions(t, "-e consent="+c.Name)
	backUp(2)
	c.Site(t, "-e", "consent="+c.Name).Want(t, 0)
	backUp(1)

	file := harness.AppSQL(t, c.Leader(t),
		"SELECT current_setting('data_directory') || '/' || pg_relation_filepath('cold')")
	for _, h := range c.Databases() {
		harness.SQL(t, h, "CHECKPOINT")
		harness.Exec(t, h, "sh", "-c", "echo damage | dd bs=1 seek=4000 conv=notrunc of="+file)
	}
	backUp(2)
	harness.AppSQL(t, c.Leader(t), "DROP TABLE cold")
	backUp(1)
}

func keepFormerPrimary(t *testing.T, c *harness.Cluster) {
	former := c.Leader(t)
	harness.Exec(t, former, "systemctl", "stop", "patroni")
	c.AwaitWritable(t, time.Minute)
	reinit := []string{"reinit.yml", "-e", "host=" + former.Name}
	runOn(t, c, reinit...).Want(t, harness.ExitRefused).WantMentions(t, "last ran as the primary", "-e consent="+c.Name)
	runOn(t, c, append(reinit, "-e", "consent="+c.Name)...).Want(t, 0)
	c.AwaitMembers(t, time.Minute)
	runOn(t, c, reinit...).Want(t, 0) // now it is a plain replica
}
