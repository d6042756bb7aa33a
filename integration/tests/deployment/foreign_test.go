//go:build integration

package deployment

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// startHandMade uses the packages' units, and the name that the inventory has.
const startHandMade = `echo ETCD_DATA_DIR=/var/lib/etcd/theirs >>/etc/default/etcd
install -d -o postgres /opt/theirs
cat >/etc/patroni/config.yml <<END
scope: foreign
name: db1
restapi: {listen: "0.0.0.0:8008", connect_address: "$0:8008"}
etcd3: {hosts: "127.0.0.1:2379"}
bootstrap: {dcs: {loop_wait: 2}, initdb: [no-sync]}
postgresql:
  listen: 0.0.0.0:5432
  connect_address: $0:5432
  data_dir: /opt/theirs/data
  bin_dir: /usr/lib/postgresql/$1/bin
  authentication: {superuser: {username: postgres}, replication: {username: replicator, password: theirs}}
END
systemctl start etcd patroni`

const describeHost = `systemctl show -p InvocationID -p ActiveState -p UnitFileState etcd patroni
find /etc /usr/libexec -type f -printf '%p %T@\n' | sort | md5sum
find /opt/theirs /var/lib/etcd /var/lib/postgresql -maxdepth 2 -type d | sort`

var harmfulAdvice = regexp.MustCompile(
	`(?i)systemctl|pg_dropcluster|\b(rm|mv|kill) |(stop|move|remove|delete) (it|that)`)

// TestForeignCluster points pgrun at servers that it did not set up.
func TestForeignCluster(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "foreign", Ready: true, Hosts: []string{"db1", "lb1"}})
	db := c.Host("db1")
	shell := func(script string) { harness.Exec(t, db, "sh", "-ec", script, db.Address.String(), c.Postgres()) }

	shell("systemctl start etcd; systemctl stop etcd; pg_createcluster $1 main --start-conf=manual -- --no-sync")
	c.Site(t, "--check").Want(t, 7) // both are empty

	shell("rm -r /var/lib/etcd/default") // with settings in /etc/default/etcd, it would be named too
	shell(startHandMade)
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		_, err := db.Exec(ctx, "psql", "-h", "127.0.0.1", "-U", "postgres", "-c", "CREATE TABLE theirs AS SELECT 1")
		return err
	})
	wantForeign(t, c, "a running Patroni", "site.yml --check", "site.yml", "site.yml -t patroni", "status -v",
		"restart.yml", "pause.yml", "stop.yml", "destroy.yml -e consent=test-foreign -e force=true")

	shell("systemctl stop patroni; systemctl stop etcd")
	wantForeign(t, c, "(PostgreSQL's data in /opt/theirs/data, etcd's data in /var/lib/etcd/theirs)",
		"site.yml", "status", "destroy.yml -e consent=test-foreign")

	shell(`pg_ctlcluster $1 main start; runuser -u postgres -- psql -c 'CREATE TABLE theirs ()'
pg_ctlcluster $1 main stop; rm -r /opt/theirs/data /var/lib/etcd/* /etc/patroni/config.yml`)
	wantForeign(t, c, "(PostgreSQL's data in /var/lib/postgresql/"+c.Postgres()+"/main)", "site.yml")
}

// wantForeign checks that each command names what db1 has, gives no harmful advice, and leaves the host as it is.
func wantForeign(t *testing.T, c *harness.Cluster, found string, commands ...string) {
	t.Helper()
	before := harness.Exec(t, c.Host("db1"), "sh", "-c", describeHost)
	for _, command := range commands {
		r := harness.Run(t, append(strings.Fields(command), "-i", c.Inventory())...).Want(t, harness.ExitRefused).
			WantMentions(t, "db1 is not pgrun's host", found, "docs/adoption.md", "docs/import.md")
		t.Logf("%s:\n%s%s", command, r.Stdout, r.Stderr)
		if harm := harmfulAdvice.FindString(r.Output()); harm != "" {
			t.Errorf("%s advises %q", command, harm)
		}
	}
	if after := harness.Exec(t, c.Host("db1"), "sh", "-c", describeHost); after != before {
		t.Errorf("the host has changed from\n%s\nto\n%s", before, after)
	}
}
