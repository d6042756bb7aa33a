//go:build integration

package regions

import (
	"regexp"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const legacyPassword = "the password of the shop"

// startLegacyServer starts Debian's default cluster with the fixture and typical manual settings. The database alpine
// imitates one created under musl: its index is in byte order, and its locale has no version.
func startLegacyServer(t *testing.T, c *harness.Cluster) *lab.Host {
	old := c.Host("old")
	fixturelab.PrepareHosts(t, old)
	harness.Exec(t, old, "sh", "-ec", `rm -f /usr/sbin/policy-rc.d; pg_dropcluster --stop $0 main || true
pg_createcluster $0 main -o listen_addresses='*' -o max_connections=300 -o timezone=Europe/Rome -o wal_level=logical
cat >>/etc/postgresql/$0/main/pg_hba.conf <<END
host all blocked all reject
host alpine app,postgres all scram-sha-256
host alpine all all reject
host all postgres,app,cdc,analyst,auditor,legacy all md5
END
pg_ctlcluster $0 main start`, c.Postgres())
	fixturelab.MustRunSQL(t, old, "postgres", `ALTER ROLE postgres PASSWORD 'former';
CREATE ROLE app LOGIN PASSWORD '`+legacyPassword+`';
CREATE ROLE blocked LOGIN PASSWORD 'blocked';
CREATE ROLE kiosk LOGIN;
CREATE DATABASE app OWNER app;
CREATE DATABASE alpine OWNER app TEMPLATE template0 ENCODING 'UTF8' LOCALE 'C';
ALTER SYSTEM SET default_statistics_target = 250;
ALTER SYSTEM SET search_path = "$user", public, shop;
SELECT pg_reload_conf();
\connect alpine
CREATE EXTENSION amcheck;
CREATE TABLE words (word text PRIMARY KEY);
INSERT INTO words SELECT letter || n FROM unnest('{a,B,c,D}'::text[]) letter, generate_series(1, 2000) n;
UPDATE pg_database SET datcollate = 'sv_SE.UTF-8', datctype = 'sv_SE.UTF-8' WHERE datname = 'alpine';`)
	fixturelab.Load(t, old)
	harness.InApp(t, old, "CREATE EXTENSION pg_trgm; CREATE UNLOGGED TABLE sessions (n int); CREATE UNLOGGED TABLE "+
		"spare (n int)")
	if _, err := fixturelab.RunSQL(t.Context(), old, checkWords, "-d", "alpine"); err == nil {
		t.Fatal("the index of the database alpine is in order on the source")
	}
	return old
}

const checkWords = "SELECT count(bt_index_check('words_pkey', true)), (SELECT count(*) FROM words WHERE word = 'B7')"

// findAdvice returns the first match of a pattern in what a run has printed.
func findAdvice(t *testing.T, r harness.Result, pattern string) string {
	t.Helper()
	found := regexp.MustCompile(pattern).FindString(r.Output())
	if found == "" {
		t.Fatalf("the output lacks %s:\n%s", pattern, harness.Tail(r.Stdout+r.Stderr, 6000))
	}
	return found
}

// admitStandby applies the SQL and pg_hba.conf rules from a refusal on the source.
func admitStandby(t *testing.T, c *harness.Cluster, old *lab.Host, refused harness.Result) {
	password, err := c.Secret("replication")
	harness.Must(t, err)
	for _, pattern := range []string{`SET password_encryption.*?'PASSWORD';`, `SELECT pg_create_physical.*?;`} {
		harness.SQL(t, old, strings.Replace(findAdvice(t, refused, pattern), "'PASSWORD'", "'"+password+"'", 1))
	}
	rules := regexp.MustCompile(`host replication,all \S+ \S+ scram-sha-256`).FindAllString(refused.Output(), -1)
	harness.Exec(t, old, "sh", "-ec", `cd /etc/postgresql/$0/main; printf '%s\n' "$1" "$(cat pg_hba.conf)" >pg_hba.conf
pg_ctlcluster $0 main reload`, c.Postgres(), strings.Join(rules, "\n"))
}

// copyDictionary copies the file that a refusal names from the source.
func copyDictionary(t *testing.T, refused harness.Result, old *lab.Host, members ...*lab.Host) {
	file := findAdvice(t, refused, `/usr/share/\S+\.stop`)
	for _, h := range members {
		harness.Exec(t, h, "sh", "-c", `echo "$1" >$0`, file, harness.Exec(t, old, "cat", file))
	}
}
