package cluster_test

import (
	"cmp"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func TestValidateSites(t *testing.T) {
	three := [3]string{"paris", "milan", "dublin"}
	for name, c := range map[string]struct {
		sites                [3]string // of db1, db2 and witness1
		section, other, want string
	}{
		"preferred": {sites: three, section: "preferred_site: milan"},
		"missing":   {sites: [3]string{"", "milan", "milan"}, want: "site: is missing for db1, but other hosts"},
		"no name":   {sites: three, section: "site: a b", want: `site: "a b" is not a valid site name`},
		"no sites":  {section: "preferred_site: milan", want: "preferred_site: has no effect while no host has a site"},
		"witness":   {sites: three, section: "preferred_site: dublin", want: "preferred_site: the site dublin has no host"},
		"lost":      {sites: three, section: "{preferred_site: oslo, expected: {postgres: 4}}"},
		"misspelt": {
			sites: three, section: "preferred_site: milano",
			want: `preferred_site: no host of the cluster is at the site "milano" (did you mean "milan"?)`,
		},
		"each its own": {
			sites: three, section: "preferred_site: paris", other: "preferred_site: milan",
			want: `preferred_site: is "paris" here and "milan" on db2`,
		},
	} {
		inventory := roletest.Cluster{Registry: runner.Registry{
			{Name: cluster.Name, New: cluster.New},
			{Name: "server", Group: "postgres", New: func() runner.Role { return server{} }},
		}, Hosts: []roletest.Host{
			{Name: "db1", Groups: []string{"postgres"}, Sections: map[string]string{"cluster": c.section}},
			{Name: "db2", Groups: []string{"postgres"}, Sections: map[string]string{"cluster": cmp.Or(c.other, c.section)}},
			{Name: "witness1", Groups: []string{"etcd"}},
		}}
		for i, site := range c.sites {
			inventory.Hosts[i].Site, inventory.Hosts[i].Address = site, "10.0.0.1"
		}
		lines := inventory.Validate(t, "db1", "cluster").Lines()
		got := strings.TrimPrefix(strings.Join(lines, "\n"), "problem: ")
		if len(lines) > 1 || !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
