package patroni_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner/roletest"
)

// multiSiteCluster returns a cluster whose hosts are at these sites. db1, db2 ... have etcd and PostgreSQL.
func multiSiteCluster(sections map[string]string, databases, witnesses, balancers string) roletest.Cluster {
	c := roletest.Cluster{Name: "orders", Registry: registry()}
	add := func(name, sites string, groups ...string) {
		for i, site := range strings.Fields(sites) {
			c.Hosts = append(c.Hosts, roletest.Host{
				Name: fmt.Sprint(name, i+1), Address: fmt.Sprint("10.0.0.", 11+len(c.Hosts)),
				Groups: groups, Site: site, Sections: sections,
			})
		}
	}
	add("db", databases, "etcd", "postgres")
	add("witness", witnesses, "etcd")
	add("lb", balancers, "balancers")
	return c
}

func ofPatroni(section string) map[string]string { return map[string]string{"patroni": section} }

// withHostSection gives one host another section patroni.
func withHostSection(c roletest.Cluster, host int, section string) roletest.Cluster {
	own := ofPatroni(section)
	for role, text := range maps.All(c.Hosts[host].Sections) {
		if role != "patroni" {
			own[role] = text
		}
	}
	c.Hosts[host].Sections = own
	return c
}

func TestLossOfASite(t *testing.T) {
	witnessed := func(section string) roletest.Cluster {
		return multiSiteCluster(ofPatroni(section), "a a b b", "c", "a b")
	}
	var text strings.Builder
	for _, x := range []struct {
		name string
		c    roletest.Cluster
	}{
		{"no sites", threeMembers(nil)},
		{"one site", multiSiteCluster(nil, "a a a", "", "a")},
		{"2+1", multiSiteCluster(nil, "a a b", "", "a b")},
		{"2+1, synchronous_site", multiSiteCluster(ofPatroni("synchronous_site: true"), "a a b", "", "a b")},
		{"2+2+1", witnessed("")},
		{"2+2+1, without synchronous_site", witnessed("synchronous_site: false")},
		{"2+2+1, one standby", witnessed("synchronous_node_count: 1")},
		{"2+2+1, asynchronous", witnessed("synchronous_mode: off")},
		{"2+2+1, strict", witnessed("synchronous_mode_strict: true")},
		{"2+2+1, one balancer", multiSiteCluster(nil, "a a b b", "c", "a")},
		{"1+1+1", multiSiteCluster(nil, "a b c", "", "")},
		{"1+1+witness, strict", multiSiteCluster(ofPatroni("{synchronous_mode: on, synchronous_mode_strict: true}"), "a b",
			"c", "")},
		{"2+delayed+witnesses", withHostSection(multiSiteCluster(nil, "a a b", "c c", ""), 2,
			"recovery_min_apply_delay: 1h")},
	} {
		// The site losses are reported even though Patroni is not running.
		o := x.c.Observer(t, "db1", "patroni", fake.New())
		status, _ := x.c.Action(t, "db1", "patroni", "status").Show(t.Context(), o)
		fmt.Fprintln(&text, x.name)
		for _, note := range status.Notes {
			fmt.Fprintf(&text, "  %s %v\n", note.Text, note.Figures)
		}
	}
	roletest.Golden(t, "site-losses", text.String())
}

func TestCheckModeReportsSitesOnce(t *testing.T) {
	for _, x := range []struct {
		check   bool
		leftOut []string
		want    string
	}{{true, nil, "db1 db1 "}, {true, []string{"db1"}, "db2 db2 "}, {false, nil, ""}} {
		c, got := multiSiteCluster(nil, "a a b", "", "a b"), ""
		c.LeftOut = x.leftOut
		for _, host := range []string{"db1", "db2", "db3"} {
			target, steps := c.Target(t, host, "patroni", newMachine(t, "db1"), x.check)
			if err := c.Action(t, host, "patroni", "check").Do(t.Context(), target); err != nil {
				t.Fatal(err)
			}
			got += strings.Repeat(host+" ", len(steps.Reports()))
		}
		if got != x.want {
			t.Errorf("%+v: told by %q", x, got)
		}
	}
}

func TestStandbysForAnotherSite(t *testing.T) {
	asked := ofPatroni("synchronous_site: true")
	for name, x := range map[string]struct {
		c    roletest.Cluster
		want int
	}{
		"2+1":            {multiSiteCluster(nil, "a a b", "", ""), 1},
		"2+1, asked":     {multiSiteCluster(asked, "a a b", "", ""), 2},
		"with witnesses": {multiSiteCluster(nil, "a a b", "b c", ""), 2},
		"not wanted":     {multiSiteCluster(ofPatroni("synchronous_site: false"), "a a b", "b c", ""), 1},
		"written":        {multiSiteCluster(ofPatroni("synchronous_node_count: 1"), "a a b", "b c", ""), 1},
		"mode on":        {multiSiteCluster(ofPatroni("synchronous_mode: on"), "a a b", "b c", ""), 2},
		"1+1+1":          {multiSiteCluster(asked, "a b c", "", ""), 1},
		"a near one is delayed": {
			withHostSection(multiSiteCluster(ofPatroni("synchronous_mode: on"), "a a b", "b c", ""), 1,
				"recovery_min_apply_delay: 1h"), 1,
		},
		"a near one may lead, and confirms nothing": {withHostSection(multiSiteCluster(asked, "a a b", "", ""), 1,
			"tags: {nosync: true}"), 2},
	} {
		m := newMachine(t, "db1")
		apply(t, x.c, "db1", m, false)
		if want := fmt.Sprintf("synchronous_node_count: %d\n", x.want); !strings.Contains(m.Content(configFile), want) {
			t.Errorf("%s: a new cluster does not get %s", name, want)
		}
		m.settings["synchronous_node_count"] = 9
		apply(t, x.c, "db1", m, false)
		if got := fmt.Sprint(m.settings["synchronous_node_count"]); got != fmt.Sprint(x.want) {
			t.Errorf("%s: a running cluster gets %s", name, got)
		}
	}
}

const configFile = "/etc/patroni/config.yml"

func TestValidateSites(t *testing.T) {
	witnessed := func(section string) roletest.Cluster { return multiSiteCluster(ofPatroni(section), "a a b b", "c", "") }
	asked := ofPatroni("synchronous_site: true")
	for _, x := range []struct {
		c    roletest.Cluster
		want string
	}{
		{witnessed(""), ""},
		{witnessed("{synchronous_site: true, synchronous_node_count: 3, rto: safe}"), ""},
		{witnessed("{synchronous_site: true, synchronous_node_count: 1}"), "problem: synchronous_node_count: 1 is too low"},
		{witnessed("{synchronous_site: true, synchronous_mode: off}"), "problem: synchronous_site: has no effect"},
		{witnessed("{synchronous_site: true, synchronous_mode_strict: true}"), "warning: synchronous_mode_strict: does not"},
		{multiSiteCluster(asked, "a b", "c", ""), ""},
		{threeMembers(asked), "problem: synchronous_site: needs database hosts at two sites"},
		{multiSiteCluster(asked, "a a a", "b", ""), "problem: synchronous_site: needs database hosts at two sites"},
		{withHostSection(multiSiteCluster(asked, "a a b", "", ""), 2, "tags: {nosync: true}"),
			"problem: synchronous_site: needs database"},
		{witnessed("rto: fast"), "warning: rto: an election among etcd's sites may take 4000 ms"},
		{witnessed("retry_timeout: 7"), "warning: retry_timeout: an election"},
		{multiSiteCluster(map[string]string{"etcd": "election_timeout: 5000"}, "a a b", "", ""), "warning: rto: an election"},
		{threeMembers(map[string]string{"etcd": "election_timeout: 5000"}), ""},
	} {
		lines := x.c.Validate(t, "db1", "patroni").Lines()
		got := strings.Join(lines, "\n")
		if len(lines) > 1 || !strings.HasPrefix(got, x.want) || (got == "") != (x.want == "") {
			t.Errorf("%v: %q, want %q", x.c.Hosts[0].Sections, got, x.want)
		}
	}
	for _, own := range []string{"synchronous_site: false", "synchronous_node_count: 1"} {
		got := withHostSection(witnessed(""), 2, own).Validate(t, "db3", "patroni").Lines()
		if len(got) != 1 || !strings.Contains(got[0], "synchronous mode differ from those of db1") {
			t.Errorf("%s on one host: %q", own, got)
		}
	}
}

func withPreferredSite(site string) roletest.Cluster {
	return multiSiteCluster(map[string]string{"cluster": "preferred_site: " + site}, "a b b", "", "a")
}

func TestPriorityAtThePreferredSite(t *testing.T) {
	for name, x := range map[string]struct {
		c    roletest.Cluster
		want string
	}{
		"there":      {withPreferredSite("b"), "2"},
		"elsewhere":  {withPreferredSite("a"), ""},
		"written":    {withHostSection(withPreferredSite("b"), 1, "tags: {failover_priority: 7}"), "7"},
		"nofailover": {withHostSection(withPreferredSite("b"), 1, "tags: {nofailover: true}"), ""},
	} {
		s := newStore()
		s.put("/service/orders/initialize", "", "")
		m := emptyMember(t, s)
		apply(t, x.c, "db2", m, false)
		_, after, _ := strings.Cut(m.Content(configFile), "failover_priority: ")
		if got, _, _ := strings.Cut(after, "\n"); got != x.want {
			t.Errorf("%s: %q, want %q", name, got, x.want)
		}
	}
}

func TestStatusOfALeaderElsewhere(t *testing.T) {
	const note = "the leader db1 is at a, and the preferred site is b; to move it, run `pgrun switchover.yml -e to=db2`"
	m := newMachine(t, "db1")
	apply(t, threeMembers(nil), "db1", m, false)
	for _, x := range []struct{ site, host, want string }{{"b", "db1", note}, {"b", "db2", ""}, {"a", "db1", ""}} {
		c, got := withPreferredSite(x.site), ""
		status, err := c.Action(t, x.host, "patroni", "status").Show(t.Context(), c.Observer(t, x.host, "patroni", m))
		for _, note := range status.Notes {
			if note.Subject == "preferred site" {
				got += note.Text.String()
			}
		}
		if err != nil || len(roletest.Faults(status)) > 0 || got != x.want {
			t.Errorf("%+v: %q, %q, %v", x, got, roletest.Faults(status), err)
		}
	}
}

func TestThePreferredSiteBootstraps(t *testing.T) {
	for name, x := range map[string]struct {
		host   string
		begins time.Duration // when another host bootstraps the cluster
		want   time.Duration
	}{
		"there":                   {"db2", time.Hour, 0},
		"elsewhere":               {"db1", 10 * time.Second, 10 * time.Second},
		"elsewhere, nobody comes": {"db1", time.Hour, 30 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := storeWithNoData("db1", "db2", "db3")
			m, began := emptyMember(t, s), time.Now()
			defer time.AfterFunc(x.begins, func() { s.put("/service/orders/initialize", "", "") }).Stop()
			apply(t, withPreferredSite("b"), x.host, m, false)
			if took := time.Since(began); took < x.want || took > x.want+5*time.Second {
				t.Errorf("%s: took %s, want %s", name, took, x.want)
			}
		})
	}
}
