package cluster_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func listedByEC2(section string) roletest.Cluster {
	c := roletest.Cluster{Registry: runner.Registry{{Name: cluster.Name, New: cluster.New}}}
	for _, n := range []string{"1", "2"} {
		c.Hosts = append(c.Hosts, roletest.Host{
			Name: "db" + n, Address: "10.0.0." + n, Instance: "i-" + n, Groups: []string{"etcd", "postgres"},
			Sections: map[string]string{cluster.Name: section},
		})
	}
	return c
}

func TestHostsFromEC2NeedAnExpectedNumber(t *testing.T) {
	for section, refused := range map[string]bool{
		"name: main": true, "expected: {etcd: 2}": true, "expected: {etcd: 3, postgres: 3}": false,
	} {
		lines := strings.Join(listedByEC2(section).Validate(t, "db1", cluster.Name).Lines(), "\n")
		if strings.Contains(lines, "set the number of hosts in each group") != refused {
			t.Errorf("%s: %s", section, lines)
		}
	}
}

func TestAPartialListingIsRefused(t *testing.T) {
	for section, want := range map[string]string{
		"expected: {etcd: 2, postgres: 1}":  "",
		"expected: {etcd: 3, postgres: 2}":  "the inventory has 2 of 3 hosts in the group etcd",
		"expected: {etcd: 2, balancers: 1}": "the inventory has 0 of 1 hosts in the group balancers",
	} {
		c := listedByEC2(section)
		v, problems := c.View(t, "db1", cluster.Name)
		c.Action(t, "db1", cluster.Name, "check").Needs(v)
		if got := cluster.Missing(v); got != want || (len(problems.Lines()) > 0) != (want != "") {
			t.Errorf("%s: %q, %q", section, got, problems.Lines())
		}
	}
}
