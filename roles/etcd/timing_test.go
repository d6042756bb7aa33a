package etcd

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner/roletest"
)

// atSites is the inventory with sites for db1, db2, db3 and lb1.
func atSites(section, sites string) roletest.Cluster {
	c := newInventory(section)
	for i, site := range strings.Fields(sites) {
		c.Hosts[i].Site = site
	}
	return c
}

func TestTimingSuitsTheSites(t *testing.T) {
	for _, x := range []struct{ section, sites, heartbeat, election string }{
		{"", "", "100", "1000"},
		{"", "a a a b", "100", "1000"}, // only a balancer is far
		{"", "a a b b", "200", "2000"},
		{"{heartbeat_interval: 100, election_timeout: 1000}", "a a b b", "100", "1000"},
		{"election_timeout: 5000", "a b c c", "100", "5000"},
	} {
		c := atSites(x.section, x.sites)
		for _, host := range []string{"db1", "db3"} {
			view, _ := c.View(t, host, Name)
			change, err := newMember(c.Role(t, host, Name).(*Role), view).
				configFile(bootstrap{}, plainPorts{}).Check(t.Context(), fake.New())
			if err != nil {
				t.Fatal(err)
			}
			want := "\nheartbeat-interval: " + x.heartbeat + "\nelection-timeout: " + x.election + "\n"
			if !strings.Contains(string(change.After), want) {
				t.Errorf("%+v, on %s:\n%s", x, host, change.After)
			}
			if lines := c.Validate(t, host, Name).Lines(); len(lines) > 0 {
				t.Errorf("%+v, on %s: %q", x, host, lines)
			}
		}
	}
}

func TestTimingIsEqualAtAllSites(t *testing.T) {
	const want = "problem: election_timeout: heartbeat_interval and election_timeout are 100 and 3000 ms here, " +
		"but 200 and 2000 ms on db1"
	c := atSites("", "a a b b")
	c.Hosts[2].Sections = map[string]string{Name: "election_timeout: 3000"}
	if got := c.Validate(t, "db3", Name).Lines(); len(got) != 1 || !strings.HasPrefix(got[0], want) {
		t.Errorf("%q", got)
	}
}
