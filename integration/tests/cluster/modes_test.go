//go:build integration

package cluster

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// checkModesRestored checks that owners and modes changed by hand are restored and reported, without a restart.
func checkModesRestored(t *testing.T, c *harness.Cluster) {
	before := c.Invocations(t)
	db, lb := c.Databases()[0], c.Host("lb1")
	etcd := "/var/lib/etcd/" + c.Name
	data := strings.TrimSpace(harness.Exec(t, db, "sh", "-c", "ls -d /var/lib/postgresql/*/"+c.Name))
	harness.Exec(t, db, "chmod", "0755", data)
	harness.Exec(t, db, "chmod", "0666", "/etc/etcd/etcd.yml")
	harness.Exec(t, db, "chgrp", "nogroup", etcd) // not the owner: etcd exits if it cannot read its directory
	harness.Exec(t, lb, "chmod", "0777", "/etc/systemd/system/haproxy.service.d/pgrun.conf")
	want := []string{
		db.Name + " postgres: directory " + data,
		db.Name + " etcd: file /etc/etcd/etcd.yml",
		db.Name + " etcd: directory " + etcd,
		lb.Name + " haproxy: file /etc/systemd/system/haproxy.service.d/pgrun.conf",
	}
	got := c.Site(t).Want(t, 0).Changes()
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("the run changes\n%s\nnot\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	for path, is := range map[string]string{data: "700 postgres", "/etc/etcd/etcd.yml": "644 root", etcd: "700 etcd"} {
		if now := strings.TrimSpace(harness.Exec(t, db, "stat", "--format", "%a %G", path)); now != is {
			t.Errorf("%s is %s, not %s", path, now, is)
		}
	}
	c.Site(t).WantUnchanged(t, len(c.Hosts))
	c.WantNoRestarts(t, before)
}
