//go:build integration

package integration

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/lab"
)

const legacyPassword = "the password of the shop"

// legacyServer starts Debian's own cluster, as an application's administrator has set it up.
func legacyServer(t *testing.T, c *cluster) *lab.Host {
	old := c.Host("old")
	on(t, old, "sh", "-ec", `rm -f /usr/sbin/policy-rc.d; pg_dropcluster --stop $0 main || true
pg_createcluster $0 main -o listen_addresses='*' -o max_connections=300 -o timezone=Europe/Rome
echo "host all postgres,shop all scram-sha-256" >>/etc/postgresql/$0/main/pg_hba.conf
install -d -o postgres /srv/spaces/cold; pg_ctlcluster $0 main start`, c.Postgres())
	for _, statement := range []string{
		"ALTER ROLE postgres PASSWORD 'former'", "CREATE ROLE shop LOGIN PASSWORD '" + legacyPassword + "'",
		"CREATE TABLESPACE cold OWNER shop LOCATION '/srv/spaces/cold'", "CREATE DATABASE app OWNER shop",
		"ALTER SYSTEM SET default_statistics_target = 250", "SELECT pg_reload_conf()",
	} {
		sql(t, old, statement)
	}
	inApp(t, old, "CREATE EXTENSION pg_trgm; CREATE TABLE goods TABLESPACE cold AS SELECT generate_series(1, 100000) AS n")
	return old
}

// TestAdoption brings a plain Debian PostgreSQL to pgrun by following the messages.
func TestAdoption(t *testing.T) {
	t.Parallel()
	c := hosts(t, lab.Config{Name: "adoption", Ready: true, Hosts: []string{"db1", "db2", "vote1", "old"}})
	old, inventory := legacyServer(t, c), filepath.Join(c.Dir, "adopted.yml")
	var list []string
	for _, h := range c.Hosts[:3] {
		list = append(list, h.Name+"="+h.Address.String())
	}
	pgrun(t, "init", inventory, "--from", fmt.Sprintf("postgresql://postgres:former@%s/postgres", old.Address),
		"--name", "shop", "--topology", "bare-minimum", "--hosts", strings.Join(list, ",")).want(t, 0)
	must(t, c.Describe(t.Context(), binary(t), string(read(t, inventory))+"    backup:\n      hosts: {vote1: {}}\n"))
	write(t, filepath.Join(c.Dir, "group_vars", "backup.yml"), "pgbackrest: {encrypt: false}\n")
	write(t, filepath.Join(c.Dir, "group_vars", "postgres.yml"), "pgbackrest: {encrypt: false}\n")
	w := writeTo(t, client.Endpoint{Password: legacyPassword, URI: fmt.Sprintf(
		"postgresql://shop@%s,%s,%s/app?target_session_attrs=read-write", old.Address, c.Hosts[0].Address, c.Hosts[1].Address,
	)}, "orders")

	followAdvice(t, c, old, pgrun(t, "site.yml", "-i", c.Inventory()).want(t, gateRefused))
	c.site(t, "-e", "{postgres: {parameters: {max_connections: 100}}}").want(t, gateRefused).
		says(t, "max_connections: 300")
	c.site(t).want(t, 0)
	c.site(t).unchanged(t, 3)
	pgrun(t, "status", "-i", c.Inventory()).want(t, 0).says(t, "behind source")
	switchover := []string{"region-switchover.yml", "-i", c.Inventory(), "-e", "to=shop"}
	pgrun(t, switchover...).want(t, gateRefused).says(t, "still runs")

	proven := func() []string {
		return append(switchover, "-e", "checkpoint="+on(t, old, "sh", "-c", "/usr/lib/postgresql/$0/bin/pg_controldata "+
			"/var/lib/postgresql/$0/main | sed -n 's/Latest checkpoint location: *//p'", c.Postgres()))
	}
	on(t, old, "sh", "-c", "kill -QUIT $(head -1 /var/lib/postgresql/$0/main/postmaster.pid)", c.Postgres())
	pgrun(t, proven()...).want(t, gateRefused).says(t, "has not stopped cleanly")
	on(t, old, "systemctl", "restart", "postgresql@"+c.Postgres()+"-main")
	answersSoon(t, old, "app", "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'", "1")

	// The standby gets the shutdown checkpoint of a restart, and nothing after it.
	sql(t, old, "ALTER ROLE replicator NOLOGIN")
	on(t, old, "systemctl", "restart", "postgresql@"+c.Postgres()+"-main")
	w.flows(t, time.Minute)
	pgrun(t, "status", "-i", c.Inventory()).says(t, "unknown")
	on(t, old, "pg_ctlcluster", c.Postgres(), "main", "stop")
	pgrun(t, switchover...).want(t, gateRefused).says(t, "-e checkpoint=")
	pgrun(t, proven()...).want(t, gateRefused).says(t, "has not got all WAL")
	on(t, old, "systemctl", "restart", "postgresql@"+c.Postgres()+"-main")
	sql(t, old, "ALTER ROLE replicator LOGIN")
	w.flows(t, time.Minute)
	answersSoon(t, old, "app", "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'", "1")
	w.end(t, "adoptions that are refused", time.Minute)

	w = writeTo(t, w.Endpoint, "adopted")
	on(t, old, "pg_ctlcluster", c.Postgres(), "main", "stop")
	pgrun(t, proven()...).want(t, 0).says(t, "with all WAL").says(t, "full backup")
	w.flows(t, time.Minute)
	w.end(t, "adoption", regionGap)
	c.whole(t, time.Minute)
	const kept = "SELECT count(*), current_setting('TimeZone'), " +
		"current_setting('default_statistics_target') FROM goods"
	if got := inApp(t, c.leader(t), kept); got != "100000|Europe/Rome|250" {
		t.Errorf("rows and settings: %s", got)
	}
	c.site(t).unchanged(t, 3)
	pgrun(t, "switchover.yml", "-i", c.Inventory()).want(t, 0)
	key := regexp.MustCompile(`(?m)^ +standby_of:.*\n`)
	write(t, c.Inventory(), key.ReplaceAllString(string(read(t, c.Inventory())), ""))
	c.site(t).want(t, 0)
	pgrun(t, "status", "-i", c.Inventory()).want(t, 0)
}

// followAdvice does on the source what a refusal has printed.
func followAdvice(t *testing.T, c *cluster, old *lab.Host, refused result) {
	said := strings.Join(strings.Fields(refused.stdout+refused.stderr), " ")
	password, err := c.Secret("replication")
	must(t, err)
	for _, pattern := range []string{`SET password_encryption.*?'PASSWORD';`, `SELECT pg_create_physical.*?;`} {
		statement := regexp.MustCompile(pattern).FindString(said)
		if statement == "" {
			t.Fatalf("the advice lacks %s:\n%s", pattern, said)
		}
		sql(t, old, strings.Replace(statement, "'PASSWORD'", "'"+password+"'", 1))
	}
	rules := regexp.MustCompile(`host replication,all \S+ \S+ scram-sha-256`).FindAllString(said, -1)
	on(t, old, "sh", "-ec", `echo "$1" >>/etc/postgresql/$0/main/pg_hba.conf; pg_ctlcluster $0 main reload`, c.Postgres(),
		strings.Join(rules, "\n"))
}
