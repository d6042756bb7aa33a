//go:build integration

package integration

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

const small = `all:
  vars:
    cluster: {name: orders, postgres_version: 17, networks: [10.0.0.0/24]}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, members: true}
    pgbackrest: {cipher_pass: !file secrets/backups}
    patroni:
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
    postgres:
      roles: [{name: app, password: !file secrets/app}]
      databases: [{name: app, owner: app}]
  hosts:
    db1: {ansible_host: 10.0.0.11}
    backup1: {ansible_host: 10.0.0.31}
  children:
    etcd: {hosts: {db1: {}}}
    postgres: {hosts: {db1: {}}}
    backup: {hosts: {backup1: {}}}
`

var bringsBack = regexp.MustCompile(`(?s)to bring a table back: ssh backup1 (.*) \| ssh db1 '(.*)'\n.*with its owner's password: ssh -t db1 (pg_restore .*? TABLE\.dump)`)

// TestCopyBeside brings a dropped table back as the run says. What was written since stays, and a backup can be tried meanwhile.
func TestCopyBeside(t *testing.T) {
	t.Parallel()
	c := hosts(t, lab.Config{Name: "beside", Ready: true, Hosts: []string{"db1", "backup1"}})
	must(t, c.Describe(t.Context(), binary(t), small))
	c.site(t).want(t, 0)
	db, backup := c.Host("db1"), c.Host("backup1")
	app(t, db, "CREATE TABLE invoices (id serial PRIMARY KEY, what text); ALTER TABLE invoices OWNER TO app; INSERT INTO invoices (what) SELECT 'row ' || g FROM generate_series(1, 5000) AS g")
	const rows = "SELECT count(*), md5(string_agg(i::text, ',' ORDER BY id)) FROM invoices AS i"
	before := app(t, db, rows)
	moment := time.Now()
	app(t, db, "DROP TABLE invoices; CREATE TABLE later AS SELECT 1 AS id")

	made := pgrun(t, "restore-copy.yml", "-i", c.Inventory(), "-e", at(moment)).want(t, 0)
	typed := bringsBack.FindStringSubmatch(made.stdout)
	if typed == nil {
		t.Fatalf("nothing says how to bring a table back:\n%s", made.stdout)
	}
	for i := range typed {
		typed[i] = strings.NewReplacer("TABLE", "invoices", "DATABASE", "app", "OWNER", "app").Replace(typed[i])
	}
	password, err := c.Secret("app")
	must(t, err)
	dump := on(t, backup, "sh", "-c", typed[1]+" | base64")
	_, err = db.Feed(t.Context(), strings.NewReader(dump+"\n"), "sh", "-c", "cd /root; base64 --decode | ("+typed[2]+")")
	must(t, err)
	on(t, db, "sh", "-c", "cd /root; PGPASSWORD='"+password+"' "+typed[3])
	if after := app(t, db, rows); after != before || app(t, db, "SELECT count(*) FROM later") != "1" {
		t.Errorf("the table has %s, and had %s", after, before)
	}

	pgrun(t, "restore-copy.yml", "-i", c.Inventory(), "-e", "latest=true").want(t, gateRefused).says(t, "-e end=true")
	pgrun(t, "backup-verify.yml", "-i", c.Inventory()).want(t, 0)
	c.site(t).unchanged(t, len(c.Hosts))
	pgrun(t, "restore-copy.yml", "-i", c.Inventory(), "-e", "end=true").want(t, 0)
	if left := on(t, backup, "ls", "/var/lib/pgbackrest"); strings.Contains(left, "copy") {
		t.Errorf("left over: %s", left)
	}
	pgrun(t, "status", "-i", c.Inventory()).want(t, 0)
}
