//go:build integration

package applications

import (
	"context"
	"crypto/rand"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

const sessionPool = "databases: [{name: feeds, pool_mode: session}]"

// TestApplications does an application's everyday work as docs/connecting.md#applications says, under the traffic of
// nine clients.
func TestApplications(t *testing.T) {
	t.Parallel()
	s := startSite(t, "applications", "processes: 2", "processes: 2\n      "+sessionPool)
	first := s.deploy(t, "first")
	for _, step := range []struct {
		name string
		do   func(*testing.T)
	}{
		{"migrations", s.checkMigrations}, {"dump", s.checkDump},
		{"listen", func(t *testing.T) { s.checkListen(t, "$DIRECT") }},
		{"reconnect", s.checkReconnect},
		{"switchover", func(t *testing.T) { s.pgrun(t, "switchover.yml").Want(t, 0) }},
		{"status", func(t *testing.T) { s.pgrun(t, "status").Want(t, 0) }},
	} {
		t.Run(step.name, step.do)
		first.awaitRequests(t)
	}

	// The password changes by way of a second login.
	harness.WriteFile(t, filepath.Join(s.Dir, "secrets", "app_b"), rand.Text())
	s.RewriteInventory(t, "- {name: readers,",
		"- {name: app_b, password: !file secrets/app_b, member_of: [app], settings: {role: app}}\n"+
			"            - {name: readers,")
	s.Site(t).Want(t, 0)
	second := s.deploy(t, "second", "--role", "app_b")
	rows := first.stop(t)
	harness.WriteFile(t, filepath.Join(s.Dir, "secrets", "app"), rand.Text())
	s.Site(t).Want(t, 0)
	s.pgrun(t, "reconnect.yml").Want(t, 0) // a wrong password would show only at the pool's next login
	second.awaitRequests(t)
	rows += second.stop(t)
	s.wantAnswer(t, "SELECT count(*) FROM orders", strconv.Itoa(rows))

	t.Run("misuse", s.checkMisuse)
}

// TestApplicationsBesidePoolers has the poolers on the database hosts, as production has, and no virtual IP.
func TestApplicationsBesidePoolers(t *testing.T) {
	t.Parallel()
	s := startSite(t, "applications-beside", "keepalived: {", "# keepalived: {", "processes: 2", "processes: 1",
		"poolers:\n      hosts: {lb1: {}, lb2: {}}", "poolers:\n      hosts: {db1: {}, db2: {}, db3: {}}",
		"haproxy: {", "haproxy: {direct_port: 0, ")
	s.RewriteInventory(t, "direct_port: 0, ", "") // a reload adds the port, as after an upgrade of pgrun
	s.Site(t).Want(t, 0)
	traffic := s.deploy(t, "by-address")

	s.RewriteInventory(t, "processes: 1", sessionPool, "members: true", "members: true, names: [pg.test]")
	for _, h := range s.Balancers() {
		harness.Exec(t, s.host, "sh", "-c", "echo "+h.Address.String()+" pg.test >> /etc/hosts")
	}
	s.Site(t).Want(t, 0)
	s.Site(t).WantUnchanged(t, 5)
	t.Run("session mode", func(t *testing.T) { s.checkListen(t, "$POOLED", "--database", "feeds") })
	if uri := s.connect(t).Direct.URI; !strings.Contains(uri, "@pg.test:5004/app") {
		t.Errorf("the direct address is %s", uri)
	}
	t.Run("migrations", s.checkMigrations)
	t.Run("dump", s.checkDump)
	t.Run("reconnect", s.checkReconnect)
	traffic.awaitRequests(t)
	traffic.stop(t)

	s.pgrun(t, "switchover.yml").Want(t, 0)
	write := s.connect(t, "--ca-file", caFile).shellArgv(t, `psql "$DIRECT" -c 'SELECT pg_current_xact_id()'`)
	harness.Eventually(t, 10*time.Second, func(ctx context.Context) error {
		_, err := s.host.Exec(ctx, write...)
		return err
	})
	t.Run("listen", func(t *testing.T) { s.checkListen(t, "$DIRECT") })
	s.deploy(t, "by-name").stop(t)
	t.Run("misuse", s.checkMisuse)
}

// TestApplicationsInSessionMode serves the nine clients from pools in session mode.
func TestApplicationsInSessionMode(t *testing.T) {
	t.Parallel()
	s := startSite(t, "applications-session", "processes: 2",
		"processes: 2\n      roles: [{name: app, pool_mode: session}]")
	if uri := s.connect(t).Application.URI; !strings.Contains(uri, ":6432/") {
		t.Fatalf("the application's address is %s", uri)
	}
	// As without a pool, drivers keep their prepared SELECT *, which a new column breaks.
	t.Run("migrations", s.checkMigrations)
	traffic := s.deploy(t, "first")
	t.Run("dump", s.checkDump)
	t.Run("listen", func(t *testing.T) { s.checkListen(t, "$POOLED") })
	s.Site(t).WantUnchanged(t, 5)
	traffic.awaitRequests(t)
	s.wantAnswer(t, "SELECT count(*) FROM orders", strconv.Itoa(traffic.stop(t)))
}

func (s site) wantAnswer(t *testing.T, query, want string) {
	t.Helper()
	if got := s.runShell(t, `psql "$POOLED" -XAtc "`+query+`"`); got != want {
		t.Errorf("%s returned %q, not %q", query, got, want)
	}
}

func (s site) checkMigrations(t *testing.T) {
	s.migrate(t, rails)
	s.migrate(t, django)
	s.runShell(t, `psql "$DIRECT" -c 'ALTER TABLE orders ADD COLUMN total int'`)
	s.wantAnswer(t, "SELECT count(note) + count(total) FROM orders, auth_user", "0")
}

func (s site) checkDump(t *testing.T) {
	rows := s.runShell(t, `pg_dump -Fc -f /tmp/app.dump "$DIRECT"; pg_restore -a -t orders -f - /tmp/app.dump`)
	if !strings.Contains(rows, "\trails") {
		t.Errorf("the dump lacks rows:\n%.1000s", rows)
	}
}

// checkListen sends the notifications through the application's address.
func (s site) checkListen(t *testing.T, uri string, flags ...string) {
	output := s.runShell(t, `psql "`+uri+`" -c 'LISTEN news' \
  -c '\! psql "$POOLED" -c "SELECT pg_notify(\$\$news\$\$, n::text) FROM generate_series(1, 10) n"' \
  -c 'SELECT pg_sleep(1)'`, flags...)
	if got := strings.Count(output, "Asynchronous notification"); got != 10 {
		t.Errorf("%d of 10 notifications:\n%s", got, output)
	}
}

// checkReconnect keeps a transaction open through reconnect.yml.
func (s site) checkReconnect(t *testing.T) {
	conn := s.openPooled(t)
	mustExec(t, conn, "BEGIN; CREATE TABLE uncut AS SELECT 1 AS n")
	s.pgrun(t, "reconnect.yml").Want(t, 0).WantMentions(t, "still in use")
	mustExec(t, conn, "COMMIT")
	s.wantAnswer(t, "TABLE uncut", "1")
}
