//go:build integration

package security

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const oneMember = `all:
  vars:
    cluster: {name: orders}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, required: false}
    haproxy: {statistics_password: !file secrets/statistics}
    pgbouncer: {password: !file secrets/pooler}
    pgbackrest: {cipher_pass: !file secrets/backups}
    patroni:
      rto: fast
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
    postgres:
      hba: []
      roles:
        - {name: app, password: !file secrets/app}
        - {name: watcher, password: !file secrets/watcher}
      databases: [{name: app, owner: app}]
  hosts:
    db1: {ansible_host: 10.0.0.11}
    lb1: {ansible_host: 10.0.0.21}
  children:
    etcd: {hosts: {db1: {}}}
    postgres: {hosts: {db1: {}}}
    balancers: {hosts: {lb1: {}}}
    poolers: {hosts: {lb1: {}}}
    backup: {hosts: {lb1: {}}}
`

func startOneMember(t *testing.T, name string) *harness.Cluster {
	t.Helper()
	c := harness.StartLab(t, lab.Config{Name: name, Ready: true, Hosts: []string{"db1", "lb1"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(oneMember)))
	c.Site(t).Want(t, 0)
	return c
}

func secretOf(t *testing.T, c *harness.Cluster, name string) string {
	t.Helper()
	password, err := c.Secret(name)
	harness.Must(t, err)
	return password
}

// wantLogin tries a role on the server, the pooler and the balancer.
func wantLogin(t *testing.T, c *harness.Cluster, role, password string, isAdmitted bool) {
	t.Helper()
	for port, host := range map[int]string{5432: "db1", 6432: "lb1", 5000: "lb1"} {
		e := client.Endpoint{Host: c.Host(host).Address.String(), Port: port, User: role, Password: password, Database: "app"}
		_, err := e.Bool(t.Context(), "SELECT true")
		if isAdmitted && err != nil { // the proxies may not have found the restored server yet
			harness.Eventually(t, 30*time.Second, func(ctx context.Context) error {
				_, err = e.Bool(ctx, "SELECT true")
				return err
			})
		}
		if (err == nil) != isAdmitted {
			t.Errorf("%s on port %d: admitted should be %t, error %v", role, port, isAdmitted, err)
		}
	}
}

func TestRestoreRevivesNoLogin(t *testing.T) {
	t.Parallel()
	c := startOneMember(t, "revival")
	db, leaked, watcher := c.Host("db1"), secretOf(t, c, "app"), secretOf(t, c, "watcher")
	harness.SQL(t, db, `CREATE ROLE "Left' Us" LOGIN PASSWORD 'left'; CREATE ROLE admin SUPERUSER LOGIN PASSWORD 'admin';
		GRANT pg_read_all_data TO admin`)
	moment := time.Now()
	harness.SQL(t, db, `DROP ROLE "Left' Us"; ALTER ROLE admin NOSUPERUSER; REVOKE pg_read_all_data FROM admin`)
	harness.WriteFile(t, filepath.Join(c.Dir, "secrets", "app"), "the-present-password-7\n")
	c.RewriteInventory(t, "{name: watcher, password: !file secrets/watcher}", "{name: watcher, nologin: true}")
	c.Site(t).Want(t, 0)
	restore := func(more ...string) harness.Result {
		return harness.Run(t, append([]string{"restore.yml", "-i", c.Inventory(), "-e", "consent=orders", "-e",
			harness.TimeTarget(moment)}, more...)...).Want(t, 0)
	}

	c.RewriteInventory(t, "!file secrets/app", "!file secrets/absent") // the restore needs no role's password
	t.Log(restore().WantMentions(t, "admin, app, watcher", "no role of their name: Left' Us").Output())
	c.RewriteInventory(t, "!file secrets/absent", "!file secrets/app")
	wantLogin(t, c, "app", "the-present-password-7", true)
	wantLogin(t, c, "admin", "admin", true)
	for role, password := range map[string]string{"app": leaked, "watcher": watcher, "Left' Us": "left"} {
		wantLogin(t, c, role, password, false)
	}
	const rights = `SELECT rolsuper OR pg_has_role(oid, 'pg_read_all_data', 'MEMBER')
		FROM pg_roles WHERE rolname = 'admin'`
	if harness.SQL(t, db, rights) != "f" {
		t.Error("admin has its former rights")
	}

	harness.Run(t, "restore.yml", "-i", c.Inventory(), "-e", harness.TimeTarget(moment), "-e", "roles=restored",
		"--check").Want(t, harness.ExitWouldChange).WantMentions(t, "revoked since work again")
	restore("-e", "roles=restored")
	if harness.SQL(t, db, rights) != "t" {
		t.Error("admin lacks its former rights, although they were asked for")
	}

	moment = time.Now()
	harness.SQL(t, db, "CREATE TABLE later ()")
	c.AwaitArchived(t, harness.SwitchWAL(t, db))
	harness.Exec(t, db, "systemctl", "stop", "patroni")
	restore("-e", "host=db1").WantMentions(t, "no server could tell their present passwords")
	c.Site(t).Want(t, 0)
	wantLogin(t, c, "app", "the-present-password-7", true)
	wantLogin(t, c, "admin", "admin", false)
}

func TestAccessOnEveryPort(t *testing.T) {
	t.Parallel()
	c := startOneMember(t, "access")
	// The lab's gateway is this machine.
	rule := func(address string) string { return "{user: watcher, address: " + address + ", method: reject}" }
	one := rule(c.Subnet.Addr().Next().String())
	c.RewriteInventory(t, "hba: []", "hba: ["+one+"]")
	refused := c.Site(t).Want(t, harness.ExitRefused).WantMentions(t, "can bypass postgres.hba[0]", "direct_only: true")
	if changes := refused.Changes(); len(changes) > 0 {
		t.Errorf("the refused run has changed %q", changes)
	}
	harness.Run(t, "status", "-i", c.Inventory()).WantMentions(t, "can write")
	c.RewriteInventory(t, one, rule(c.Host("lb1").Address.String())+", "+one)
	c.Site(t).Want(t, 0)
	wantLogin(t, c, "watcher", secretOf(t, c, "watcher"), false)
	wantLogin(t, c, "app", secretOf(t, c, "app"), true)

	c.RewriteInventory(t, "hba: [", "hba: [{type: hostssl, user: app, address: 0.0.0.0/0, method: cert}, ")
	c.Site(t).Want(t, harness.ExitRefused).WantMentions(t, "also opens etcd", "client_ca")
	c.RewriteInventory(t, "{type: hostssl, user: app, address: 0.0.0.0/0, method: cert}, ", "")

	plain := c.Endpoint(t, 6432)
	plain.URI = fmt.Sprintf("postgresql://app@%s:6432/app?sslmode=disable", plain.Host)
	conn, err := plain.Connect(t.Context())
	harness.Must(t, err)
	c.RewriteInventory(t, "required: false", "required: true")
	c.Site(t, "--max-outage", "0").Want(t, harness.ExitRefused).WantMentions(t, "PgBouncer keeps 1 open session")
	harness.Must(t, conn.Close(t.Context()))
	c.Site(t, "--max-outage", "0").Want(t, 0)
	if _, err := plain.Bool(t.Context(), "SELECT true"); err == nil {
		t.Error("the pooler still admits a client without TLS")
	}
}
