//go:build integration

package clients

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// startDirectory runs an LDAP server with the users alice, dba and boss, as the unit directory.
const startDirectory = `apt-get install -y --no-install-recommends slapd
echo 'include /etc/ldap/schema/core.schema' >/root/slapd.conf
for name in alice dba boss; do
  mkdir /root/$name
  printf '%s\n' 'database ldif' "directory /root/$name" "suffix cn=$name,dc=test" "rootdn cn=$name,dc=test" \
    'rootpw ` + password + `' >>/root/slapd.conf
done
systemd-run --unit=directory --property=Type=forking slapd -f /root/slapd.conf -h ldap://127.0.0.1:3890`

const maxConnections = 60

// TestLoginsWithLDAP runs on Debian testing, whose PgBouncer has LDAP, and whose tzdata lacks the old names.
func TestLoginsWithLDAP(t *testing.T) {
	t.Parallel()
	c := startClientLab(t, lab.Config{Name: "ldap", Release: "forky", Ready: true,
		Hosts: []string{"db1", "lb1", "backup1"}})
	for _, name := range []string{"db1", "lb1"} {
		harness.Exec(t, c.Host(name), "sh", "-ec", startDirectory)
	}
	keys := fmt.Sprintf("parameters: {max_connections: %d}", maxConnections)
	front, pooler := c.checkOnBalancer(t, keys), endpoint{"lb1", 6432, true}
	t.Run("HungDirectoryAtBalancer", func(t *testing.T) { c.checkHungAtPooler(t, pooler) })
	t.Run("HungDirectoryAtServer", c.checkHungAtServer)
	t.Run("PrivilegedAtBalancer", func(t *testing.T) { c.checkPrivileged(t, pooler) })
	t.Run("PasswordWithUnreachableHost", func(t *testing.T) { c.checkPasswordChange(t, pooler, front) })
	t.Run("RepairedPassword", func(t *testing.T) { c.checkPasswordRepair(t, pooler, front) })
	t.Run("TimeZones", func(t *testing.T) { c.checkTimeZones(t, front) })

	c.checkOnDatabaseHosts(t, keys)
	pooler.host = "db1"
	t.Run("HungDirectoryAtDatabaseHost", func(t *testing.T) { c.checkHungAtPooler(t, pooler) })
	t.Run("PrivilegedAtDatabaseHost", func(t *testing.T) { c.checkPrivileged(t, pooler) })
}

func (c clientLab) runOnConsole(t *testing.T, e endpoint, commands ...string) {
	t.Helper()
	argv := []string{"timeout", "30", "runuser", "-u", "postgres", "--", "psql", "-X", "-h", "/run/pgbouncer",
		"-p", "6432", "-d", "pgbouncer", "-v", "ON_ERROR_STOP=1"}
	for _, command := range commands {
		argv = append(argv, "-c", command)
	}
	harness.Exec(t, c.Host(e.host), argv...)
}

// hangLogins freezes the LDAP server of a host and starts logins as alice. It returns how many of them still wait.
// When the test ends, the server thaws, and alice must get in again.
func (c clientLab) hangLogins(t *testing.T, e endpoint, database string, count int32) *atomic.Int32 {
	host := c.Host(e.host)
	harness.Exec(t, host, "systemctl", "kill", "--signal=STOP", "directory")
	var logins sync.WaitGroup
	var waiting atomic.Int32
	waiting.Store(count)
	for range count {
		logins.Go(func() {
			defer waiting.Add(-1)
			conn, err := pgconn.Connect(t.Context(), fmt.Sprintf("host=%s port=%d dbname=%s user=alice password=%s "+
				"sslmode=require", host.Address, e.port, database, password))
			if err == nil {
				t.Error("alice has logged in without the LDAP server")
				_ = conn.Close(t.Context())
			}
		})
	}
	t.Cleanup(func() {
		logins.Wait()
		_, err := host.Exec(context.WithoutCancel(t.Context()), "systemctl", "kill", "--signal=CONT", "directory")
		harness.Must(t, err)
	})
	return &waiting
}

func (c clientLab) awaitLogin(t *testing.T, e endpoint, options string) {
	t.Helper()
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		_, err := c.Host("db1").Exec(ctx, c.psqlArgv(e.host, e.port, options, "SELECT 1")...)
		return err
	})
}

func (c clientLab) checkHungAtPooler(t *testing.T, e endpoint) {
	t.Run("Frozen", func(t *testing.T) {
		c.hangLogins(t, e, "app_ldap", 60)
		harness.Eventually(t, time.Minute, func(ctx context.Context) error {
			_, err := c.Host(e.host).Exec(ctx, "journalctl", "-u", "pgbouncer", "--grep", "LDAP queue is full")
			return err
		})
		start := time.Now()
		c.wantLogin(t, e, "app", "connect_timeout=20", true)
		harness.CheckGap(t, "a login while PgBouncer's LDAP queue is full", time.Since(start), 4*time.Second)
		c.runOnConsole(t, e, "PAUSE", "RESUME")
		harness.Exec(t, c.Host(e.host), "journalctl", "-u", "pgrun-ldap-watch-pgbouncer", "--grep", "127.0.0.1:3890")
	})
	c.awaitLogin(t, e, "user=alice dbname=app_ldap")
}

func (c clientLab) checkHungAtServer(t *testing.T) {
	e := endpoint{"db1", 5432, false}
	t.Run("Frozen", func(t *testing.T) {
		waiting := c.hangLogins(t, e, "app", maxConnections+10)
		harness.Eventually(t, 40*time.Second, func(context.Context) error { // authentication_timeout is 60 s
			if n := waiting.Load(); n > 10 {
				return fmt.Errorf("%d logins hold a connection", n)
			}
			return nil
		})
		c.wantLogin(t, e, "app", "", true)
	})
	c.awaitLogin(t, e, "user=alice")
}

// checkPrivileged tries dba, a superuser of the inventory, and boss, whom the inventory does not have.
func (c clientLab) checkPrivileged(t *testing.T, e endpoint) {
	const pooled = "dbname=app_ldap connect_timeout=5"
	db, direct := c.Host("db1"), endpoint{"db1", 5432, false}
	c.wantLogin(t, direct, "dba", "", true)
	c.wantLogin(t, e, "dba", pooled, false)

	harness.SQL(t, db, "DROP ROLE IF EXISTS boss; CREATE ROLE boss LOGIN")
	c.awaitLogin(t, e, "user=boss dbname=app_ldap")
	for _, change := range []string{"SUPERUSER", "SET role = app", "NOSUPERUSER REPLICATION"} {
		harness.SQL(t, db, "ALTER ROLE boss "+change)
		c.runOnConsole(t, e, "RECONNECT")
		if out, err := db.Exec(t.Context(), slices.Concat([]string{"timeout", "8"},
			c.psqlArgv(e.host, e.port, "user=boss "+pooled, "SELECT 1"))...); err == nil {
			t.Errorf("after %s, boss has passed the pooler: %s", change, out)
		}
	}
	harness.SQL(t, db, "ALTER ROLE boss NOREPLICATION; ALTER ROLE boss RESET role")
	c.awaitLogin(t, e, "user=boss dbname=app_ldap")
}

func (c clientLab) checkPasswordChange(t *testing.T, e endpoint, flags []string) {
	harness.WriteFile(t, filepath.Join(c.dir, "secrets", "pooler"), "another-password-of-the-pooler")
	for _, name := range []string{"db1", "lb1"} {
		harness.Exec(t, c.Host(name), "systemctl", "stop", "ssh.socket", "ssh.service")
		r := c.Site(t, flags...)
		harness.Exec(t, c.Host(name), "systemctl", "start", "ssh.service")
		r.WantMentions(t, "pgbouncer.password differs", name+" failed or could not be reached")
		c.runOnConsole(t, e, "RECONNECT") // an open connection for lookups would hide a wrong password
		c.wantLogin(t, e, "app", "", true)
	}
	c.Site(t, flags...).Want(t, 0)
	c.runOnConsole(t, e, "RECONNECT")
	c.wantLogin(t, e, "app", "", true)
}

func (c clientLab) checkPasswordRepair(t *testing.T, e endpoint, flags []string) {
	lockOut := func() {
		harness.SQL(t, c.Host("db1"), "ALTER ROLE pgbouncer PASSWORD 'set-by-hand'")
		c.runOnConsole(t, e, "RECONNECT")
		c.wantLogin(t, e, "app", "", false)
	}
	lockOut()
	c.Site(t, slices.Concat(flags, []string{"--limit", "db1", "--tags", "patroni"})...).Want(t, 0)
	c.awaitLogin(t, e, "") // a pooler that is left out rejects one more client
	lockOut()
	c.Site(t, flags...).Want(t, 0)
	c.wantLogin(t, e, "app", "", true)
}

func (c clientLab) checkTimeZones(t *testing.T, flags []string) {
	db := c.Host("db1")
	wantZone := func(want bool) {
		t.Helper()
		argv := c.psqlArgv("db1", 5432, "", "SHOW timezone")
		if _, err := db.Exec(t.Context(), append([]string{"env", "PGTZ=Asia/Calcutta"}, argv...)...); (err == nil) != want {
			t.Errorf("a login with Asia/Calcutta: %v, want success: %t", err, want)
		}
	}
	wantZone(true)
	hosts := []*lab.Host{db, c.Host("backup1")}
	for _, h := range hosts {
		if run := harness.Exec(t, h, "grep", "^Commandline.*tzdata-legacy", "/var/log/apt/history.log"); !strings.Contains(
			run, "pgbackrest") {
			t.Errorf("%s: tzdata-legacy had its own run of apt: %s", h.Name, run)
		}
		// The host of an earlier release, which reaches no mirror.
		harness.Exec(t, h, "sh", "-ec", `dpkg --purge tzdata-legacy; apt-get clean
echo 'Acquire::http::Proxy "http://127.0.0.1:9";' >/etc/apt/apt.conf.d/zz-offline`)
	}
	wantZone(false)
	before := c.Invocations(t)
	c.Site(t, flags...).Want(t, 0).WantMentions(t, "apt cannot get tzdata-legacy").WantUnchanged(t, len(c.Hosts))
	for _, h := range hosts {
		harness.Exec(t, h, "rm", "/etc/apt/apt.conf.d/zz-offline")
	}
	c.Site(t, flags...).Want(t, 0)
	wantZone(true)
	c.WantNoRestarts(t, before)
	for _, h := range hosts {
		if got := harness.Exec(t, h, "dpkg-query", "-Wf", "${Status}", "tzdata-legacy"); got != "install ok installed" {
			t.Errorf("%s: tzdata-legacy is %q", h.Name, got)
		}
	}
}
