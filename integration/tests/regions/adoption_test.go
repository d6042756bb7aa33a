//go:build integration

package regions

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/regionlab"
	"github.com/pgrun/pgrun/integration/lab"
)

// adoption is a plain Debian PostgreSQL server that pgrun adopts. It is both a subscriber and a publisher.
type adoption struct {
	*harness.Cluster
	old      *lab.Host
	members  []*lab.Host
	external fixturelab.ExternalServer
}

// TestAdoption migrates a plain Debian PostgreSQL server to pgrun by following the advice in its messages.
func TestAdoption(t *testing.T) {
	t.Parallel()
	runAdoption(t, lab.Config{Name: "adoption", Ready: true})
}

func TestAdoptionOf19(t *testing.T) {
	t.Parallel()
	runAdoption(t, lab.Config{Name: "adoption-19", Release: "forky", Extras: lab.Extras{Stage: "next"}})
}

func runAdoption(t *testing.T, config lab.Config) {
	config.Hosts = []string{"db1", "db2", "vote1", "old"}
	c := harness.StartLab(t, config)
	a := adoption{Cluster: c, old: startLegacyServer(t, c), members: c.Hosts[:2]}
	a.external = fixturelab.StartExternalServer(t, c.Host("vote1"))
	a.external.StartFeed(t, a.old)
	subscribeToOutbox(t, a.external, a.old, a.old, c.Hosts[0], c.Hosts[1])
	a.writeInventory(t)
	w := harness.WriteTo(t, a.connectAs("app", legacyPassword, "app").Endpoint(), "by_pgx")
	a.buildStandby(t)
	a.checkMissingWALRefused(t, w)
	w.Finish(t, "adoptions that are refused", time.Minute)
	a.checkLockoutsNamed(t)
	consent := a.removeObstacles(t)

	before := fixturelab.TakeSnapshot(t, a.old)
	w = a.connectAs("app", legacyPassword, "app").WriteByPsql(t, "by_psql")
	harness.Exec(t, a.old, "pg_ctlcluster", c.Postgres(), "main", "stop")
	done := a.switchOver(t, a.checkpointFlag(t), "-e", consent).Want(t, 0).WantMentions(t, "with all WAL", "full backup",
		"have no password: kiosk.")
	showAdoption(t, done, "adoption-end")
	t.Logf("the switchover ended with:\n%s", harness.Tail(done.Stdout+done.Stderr, 2500))
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "adoption", regionlab.SwitchoverGap)
	c.AwaitMembers(t, time.Minute)
	a.checkAdoptedData(t, before)
	harness.Run(t, "history", "-i", c.Inventory()).Want(t, 0).WantMentions(t, "the standby cluster became the primary")

	c.Site(t).WantUnchanged(t, 3)
	harness.Run(t, "switchover.yml", "-i", c.Inventory()).Want(t, 0)
	awaitOutbox(t, a.external, c.Leader(t))
	keys := regexp.MustCompile(`(?m)^ +standby_(of|reindex):.*\n`)
	harness.WriteFile(t, c.Inventory(), keys.ReplaceAllString(string(harness.ReadFile(t, c.Inventory())), ""))
	harness.Run(t, "site.yml", "-i", c.Inventory()).Want(t, 4).WantMentions(t, "needs at least 16")
	harness.WriteFile(t, filepath.Join(a.Dir, "secrets", "replication"), "a-longer-one-for-the-new-cluster\n")
	c.Site(t).Want(t, 0)
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0)
}

// showAdoption keeps the output of an unreleased PostgreSQL out of the manual.
func showAdoption(t *testing.T, r harness.Result, block string) {
	t.Helper()
	if t.Name() == "TestAdoption" {
		r.Show(t, block)
	}
}

// connectAs returns a psql connection to whichever server accepts writes.
func (a adoption) connectAs(user, password, database string) harness.Connection {
	uri := fmt.Sprintf("postgresql://%s@%s,%s,%s/%s?target_session_attrs=read-write", user, a.old.Address,
		a.members[0].Address, a.members[1].Address, database)
	return harness.Connection{
		Machine: client.Machine{Container: a.Host("vote1").Container(), Password: password},
		Printed: client.Printed{URI: uri, Psql: "psql '" + uri + "'"},
	}
}

func (a adoption) switchOver(t *testing.T, flags ...string) harness.Result {
	t.Helper()
	return harness.Run(t, append([]string{"region-switchover.yml", "-i", a.Inventory(), "-e", "to=shop"}, flags...)...)
}

// checkpointFlag returns the flag with the source's latest checkpoint location, from pg_controldata.
func (a adoption) checkpointFlag(t *testing.T) string {
	return "--extra-vars=checkpoint=" + harness.Exec(t, a.old, "sh", "-c", "/usr/lib/postgresql/$0/bin/pg_controldata "+
		"/var/lib/postgresql/$0/main | sed -n 's/Latest checkpoint location: *//p'", a.Postgres())
}

func (a adoption) writeInventory(t *testing.T) {
	inventory := filepath.Join(a.Dir, "adopted.yml")
	var list []string
	for _, h := range a.Hosts[:3] {
		list = append(list, h.Name+"="+h.Address.String())
	}
	harness.Run(t, "init", inventory, "--from", fmt.Sprintf("postgresql://postgres:former@%s/postgres", a.old.Address),
		"--name", "shop", "--topology", "bare-minimum", "--hosts", strings.Join(list, ",")).Want(t, 0).
		WantMentions(t, "get them: app.shop.carts.", "scram-sha-256: legacy.", "REPLICATION: cdc.", "slots outbox are",
			"subscriptions feed will continue", "host alpine all all reject")
	text := strings.Replace(string(harness.ReadFile(t, inventory)), "    patroni:\n", `    pgbackrest: {encrypt: false}
    haproxy: {statistics_password: !file secrets/statistics}
    pgbouncer: {password: !file secrets/pooler}
    patroni:
`, 1)
	for _, group := range []string{"backup", "balancers", "poolers"} {
		text += "    " + group + ":\n      hosts: {vote1: {}}\n"
	}
	harness.Must(t, a.Describe(t.Context(), harness.Binary(t), text))
	harness.WriteFile(t, filepath.Join(a.Dir, "secrets", "replication"), "only-15-letters\n")
}

func (a adoption) buildStandby(t *testing.T) {
	site := func(flags ...string) harness.Result {
		return harness.Run(t, append([]string{"site.yml", "-i", a.Inventory()}, flags...)...)
	}
	admitStandby(t, a.Cluster, a.old, site().Want(t, harness.ExitRefused))
	refused := site("-e", "{postgres: {parameters: {max_connections: 100}}}").Want(t, harness.ExitRefused).
		WantMentions(t, "max_connections: 300", "connect to the database swedish, with pg_hba.conf and GRANT CONNECT")
	harness.SQL(t, a.old, "GRANT CONNECT ON DATABASE swedish TO replicator")
	copyDictionary(t, refused, a.old, a.members...)
	key := findAdvice(t, site().Want(t, harness.ExitRefused).WantMentions(t, "the database alpine sorts differently"),
		`standby_reindex: \w+`)
	harness.WriteFile(t, a.Inventory(), strings.Replace(string(harness.ReadFile(t, a.Inventory())), "standby_of:",
		key+"\n      standby_of:", 1))
	site().Want(t, 0).WantMentions(t, "shop.carts in app", "md5: legacy.", "rebuilds 1 indexes",
		"has fewer than 16 characters", grantStatistics)
	a.Site(t).WantUnchanged(t, 3)
	harness.Run(t, "status", "-i", a.Inventory()).Want(t, 0).WantOutput(t, "behind source")
}

// checkMissingWALRefused stops the source in ways that leave the standby without all WAL.
func (a adoption) checkMissingWALRefused(t *testing.T, w *harness.Traffic) {
	const streams = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND usename = 'replicator'"
	restart := func() { harness.Exec(t, a.old, "systemctl", "restart", "postgresql@"+a.Postgres()+"-main") }
	harness.Exec(t, a.old, "sh", "-c", "kill -QUIT $(head -1 /var/lib/postgresql/$0/main/postmaster.pid)", a.Postgres())
	a.switchOver(t, a.checkpointFlag(t)).Want(t, harness.ExitRefused).
		WantMentions(t, "has not stopped cleanly", "read the location again")
	restart()
	harness.AwaitAnswer(t, a.old, "app", streams, "1")

	// The standby gets the shutdown checkpoint of a restart, and nothing after it.
	harness.SQL(t, a.old, "ALTER ROLE replicator NOLOGIN")
	restart()
	w.AwaitWrites(t, time.Minute)
	harness.Run(t, "status", "-i", a.Inventory()).WantOutput(t, "unknown")
	harness.Exec(t, a.old, "pg_ctlcluster", a.Postgres(), "main", "stop")
	a.switchOver(t).Want(t, harness.ExitRefused).WantMentions(t, "-e checkpoint=")
	a.switchOver(t, a.checkpointFlag(t)).Want(t, harness.ExitRefused).WantMentions(t, "has not received all WAL")
	restart()
	harness.SQL(t, a.old, "ALTER ROLE replicator LOGIN")
	w.AwaitWrites(t, time.Minute)
	harness.AwaitAnswer(t, a.old, "app", streams, "1")
}

const grantStatistics = "GRANT pg_read_all_stats TO replicator;"

// checkLockoutsNamed runs the switchover while a client is connected to the source without TLS.
func (a adoption) checkLockoutsNamed(t *testing.T) {
	const session = " FROM pg_stat_activity WHERE usename = 'analyst'"
	harness.SQL(t, a.old, grantStatistics)
	harness.Exec(t, a.old, "systemd-run", "--collect", "psql", "-c", "SELECT pg_sleep(600)",
		"postgresql://analyst:analyst@127.0.0.1/app?sslmode=disable")
	harness.AwaitAnswer(t, a.old, "app", "SELECT count(*)"+session, "1")
	a.switchOver(t).Want(t, harness.ExitRefused).WantMentions(t, "without TLS: analyst", "have no password: kiosk.")
	harness.SQL(t, a.old, "REVOKE pg_read_all_stats FROM replicator; SELECT pg_terminate_backend(pid)"+session)
}

// stopAsAdvised stops the source with a refusal's command, which must not return before the server has shut down.
func (a adoption) stopAsAdvised(t *testing.T, refused harness.Result) {
	harness.Exec(t, a.old, "sh", "-ec", findAdvice(t, refused, `systemctl stop [\w@-]+`)+"; "+
		findAdvice(t, refused, `LC_ALL=C \S+`)+" /var/lib/postgresql/$0/main | grep 'state: *shut down$'", a.Postgres())
}

// removeObstacles runs the switchover while the source is running, and follows its advice. It returns the consent
// variable for the one remaining loss.
func (a adoption) removeObstacles(t *testing.T) (consent string) {
	const connected = "SELECT active FROM pg_replication_slots WHERE slot_name = 'outbox'"
	harness.InApp(t, a.old, "INSERT INTO shop.carts SELECT generate_series(1, 500); INSERT INTO sessions VALUES (1)")
	a.external.Run(t, "ALTER SUBSCRIPTION outbox DISABLE")
	harness.AwaitAnswer(t, a.old, "app", connected, "f")
	replica := a.members[0]
	if harness.SQL(t, replica, "SELECT count(*) FROM pg_stat_replication") != "0" {
		replica = a.members[1]
	}
	harness.Exec(t, replica, "sh", "-c", "rm /usr/share/postgresql/*/tsearch_data/shop.stop")
	refused := a.switchOver(t).Want(t, harness.ExitRefused).WantMentions(t, "is still running", "md5: legacy.",
		"public.sessions in app",
		"no client is connected to the logical slot outbox")
	t.Logf("the refusal:\n%s", harness.Tail(refused.Stdout+refused.Stderr, 4000))

	copyDictionary(t, refused, a.old, replica)
	a.external.Run(t, "ALTER SUBSCRIPTION outbox ENABLE")
	harness.AwaitAnswer(t, a.old, "app", connected, "t")
	harness.InApp(t, a.old, strings.Replace(findAdvice(t, refused, `ALTER TABLE \.\.\. SET LOGGED`), "...", "sessions", 1))
	harness.SQL(t, a.old, findAdvice(t, refused, `SET password_encryption.*?;`)+" ALTER ROLE legacy PASSWORD 'legacy'")
	harness.AwaitAnswer(t, replica, "app", "SELECT left(rolpassword, 5) FROM pg_authid WHERE rolname = 'legacy'", "SCRAM")
	left := a.switchOver(t).Want(t, harness.ExitRefused).WantMentions(t, "is still running", "shop.carts in app").Output()
	if gone := regexp.MustCompile(`legacy|sessions in app|spare|no client|\.stop`).FindString(left); gone != "" {
		t.Errorf("the refusal still names %s:\n%s", gone, left)
	}

	a.stopAsAdvised(t, refused)
	plan := a.switchOver(t, a.checkpointFlag(t), "--check").Want(t, harness.ExitWouldChange)
	plan.WantMentions(t, "shop.carts in app", "rebuilds 1 indexes")
	consent = findAdvice(t, a.switchOver(t, a.checkpointFlag(t)).Want(t, harness.ExitRefused), `consent=\w+`)
	harness.Exec(t, a.old, "pg_ctlcluster", a.Postgres(), "main", "start")
	harness.AwaitAnswer(t, a.old, "app", "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'", "2")
	return consent
}

func (a adoption) checkAdoptedData(t *testing.T, before fixturelab.Snapshot) {
	leader := a.Leader(t)
	a.external.AwaitFeed(t, a.members...)
	awaitOutbox(t, a.external, leader)
	before.WantUnchanged(t, leader, fixturelab.EmptiedCarts,
		`\b(pgrun\w*|pgbouncer|rewind_user|pg_stat_statements)\b`, `ALTER ROLE (postgres|replicator) `) // pgrun's own
	fixturelab.RunAmcheck(t, a.members...)
	fixturelab.CheckServed(t, a.members...)
	fixturelab.WantAnswerOnEach(t, a.members, "alpine", checkWords, "1|1")
	fixturelab.WantAnswerOnEach(t, a.members, "alpine", `SELECT count(*) FROM pg_database
WHERE datname = 'alpine' AND datcollversion = pg_database_collation_actual_version(oid)`, "1")
	pooled := client.Printed{Psql: fmt.Sprintf("psql postgresql://app@%s:6432/app", a.Host("vote1").Address)}
	if _, err := a.connectAs("app", legacyPassword, "app").Machine.Psql(t.Context(), pooled,
		"TABLE customers"); err != nil {
		t.Errorf("through the pooler: %v", err)
	}
	for _, c := range []struct{ user, password, database, query, want string }{
		{"app", legacyPassword, "app", "SELECT count(*), current_setting('TimeZone') FROM customers", "500|Europe/Rome"},
		{"app", legacyPassword, "alpine", "SHOW default_statistics_target", "250"},
		{"legacy", "legacy", "app", "SELECT current_user", "legacy"},
		{"analyst", "analyst", "app", "SELECT count(*) FROM shop.customers", "500"},
		{"auditor", "auditor", "app", "SELECT count(*) FROM shop.customers", "permission denied"},
		{"analyst", "analyst", "alpine", "SELECT 1", "pg_hba.conf rejects"},
		{"blocked", "blocked", "app", "SELECT 1", "pg_hba.conf rejects"},
	} {
		conn := a.connectAs(c.user, c.password, c.database)
		got, err := conn.Machine.Psql(t.Context(), conn.Printed, c.query)
		if got != c.want && (!strings.Contains(c.want, " ") || !strings.Contains(fmt.Sprint(err), c.want)) {
			t.Errorf("%s in %s: %s returned %q (%v), want %q", c.user, c.database, c.query, got, err, c.want)
		}
	}
}
