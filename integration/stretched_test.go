//go:build integration

package integration

import (
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// TestStretchedFailover loses the larger site of one cluster, and gets it back.
func TestStretchedFailover(t *testing.T) {
	t.Parallel()
	c := hosts(t, lab.Config{Name: "stretched", Ready: true, Hosts: []string{"db1", "db2", "db3"}})
	must(t, c.Describe(t.Context(), binary(t), `all:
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
	c.site(t).want(t, 0)
	args := []string{"region-failover.yml", "-i", c.Inventory(), "-e", "to=milan", "-e", "consent=orders"}
	pgrun(t, args...).want(t, gateRefused).says(t, "takes writes")
	inApp(t, c.leader(t), "CREATE TABLE before AS SELECT 1 AS n")
	answersSoon(t, c.Host("db3"), "app", "TABLE before", "1")
	lost := []*lab.Host{c.Host("db1"), c.Host("db2")}
	for _, h := range lost {
		must(t, h.Kill(t.Context()))
	}
	done := pgrun(t, args...).want(t, 0).says(t, "milan has taken over").says(t, "may be lost")
	t.Logf("measured: failover to the smaller site: %.1f s", done.took.Seconds())
	w := writeTo(t, c.shown(t), "after")
	if changes := pgrun(t, append(args, "--output", "json")...).want(t, 0).changes(); len(changes) > 0 {
		t.Errorf("a second failover has changed %q", changes)
	}

	for _, h := range lost {
		must(t, h.PowerOn(t.Context()))
	}
	if leader := lab.Leader(c.whole(t, 3*time.Minute)); leader.Name != "db3" {
		t.Errorf("%s leads again", leader.Name)
	}
	c.site(t).want(t, gateRefused).says(t, "the data away")
	for _, h := range lost {
		on(t, h, "sh", "-c", "systemctl stop etcd && mv /var/lib/etcd/orders /var/lib/etcd-before")
	}
	c.site(t).want(t, 0)
	w.end(t, "the larger site comes back", time.Minute)
	c.site(t).unchanged(t, len(c.Hosts))
}
