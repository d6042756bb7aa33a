//go:build integration

package regions

import (
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestStretchedFailover loses the larger site of one cluster, and gets it back.
func TestStretchedFailover(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "stretched", Ready: true, Hosts: []string{"db1", "db2", "db3"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), `all:
  vars:
    cluster: {name: orders, preferred_site: paris}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, members: true}
    patroni:
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
    postgres:
      roles: [{name: app, password: !file secrets/app}]
      databases: [{name: app, owner: app}]
  hosts:
    db1: {ansible_host: 10.1.0.11, cluster: {site: paris}}
    db2: {ansible_host: 10.1.0.12, cluster: {site: paris}}
    db3: {ansible_host: 10.2.0.11, cluster: {site: milan}}
  children:
    etcd: {hosts: {"db[1:3]": {}}}
    postgres: {hosts: {"db[1:3]": {}}}
`))
	c.Site(t).Want(t, 0)
	args := []string{"region-failover.yml", "-i", c.Inventory(), "-e", "to=milan", "-e", "consent=orders"}
	harness.Run(t, args...).Want(t, harness.ExitRefused).WantOutput(t, "accepts writes")
	harness.InApp(t, c.Leader(t), "CREATE TABLE before AS SELECT 1 AS n")
	harness.AwaitAnswer(t, c.Host("db3"), "app", "TABLE before", "1")
	lost := []*lab.Host{c.Host("db1"), c.Host("db2")}
	for _, h := range lost {
		harness.Must(t, h.Kill(t.Context()))
	}
	done := harness.Run(t, args...).Want(t, 0).WantOutput(t, "milan has taken over").WantOutput(t, "may be lost")
	t.Logf("measured: failover to the smaller site: %.1f s", done.Took.Seconds())
	w := harness.WriteTo(t, c.PrintedEndpoint(t), "after")
	if changes := harness.Run(t, append(args, "--output", "json")...).Want(t, 0).Changes(); len(changes) > 0 {
		t.Errorf("a second failover has changed %q", changes)
	}

	for _, h := range lost {
		harness.Must(t, h.PowerOn(t.Context()))
	}
	if leader := lab.Leader(c.AwaitMembers(t, 3*time.Minute)); leader.Name != "db3" {
		t.Errorf("%s is the leader again", leader.Name)
	}
	c.Site(t).Want(t, harness.ExitRefused).WantOutput(t, "the data away")
	for _, h := range lost {
		harness.Exec(t, h, "sh", "-c", "systemctl stop etcd && mv /var/lib/etcd/orders /var/lib/etcd-before")
	}
	c.Site(t).Want(t, 0)
	w.Finish(t, "the larger site comes back", time.Minute)
	c.Site(t).WantUnchanged(t, len(c.Hosts))
}
