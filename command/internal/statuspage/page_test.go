package statuspage

import (
	"flag"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/command/internal/auditreport"
	"github.com/pgrun/pgrun/command/internal/historyreport"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/logs/history"
	"github.com/pgrun/pgrun/internal/status/audit"
	"github.com/pgrun/pgrun/internal/status/details"
	"github.com/pgrun/pgrun/internal/status/diagnosis"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/runner"
)

var pagePath = flag.String("page", "", "write the page of TestFiftyClusters to this file, for the browser test")

const (
	now    = 1_800_000_000
	markup = "<img src=http://127.0.0.1:9 onerror=alert(1)>"
)

func (c *Cluster) addHost(name, site, groups string, facts ...string) {
	p := runner.Peer{Name: name, Site: site, Groups: strings.Fields(groups)}
	for _, line := range append(facts, "pki|certificates=3|valid until=2027-12-29|first to end=postgres") {
		role, pairs, _ := strings.Cut(line, "|")
		claims := runner.Claims{Role: role}
		if role == "keepalived" {
			claims.Shared = []netip.Addr{netip.MustParseAddr("10.0.0.20")}
		}
		p.Claims = append(p.Claims, claims)
		for pair := range strings.SplitSeq(pairs, "|") {
			step, why, _ := strings.Cut(pair, "=")
			c.Facts = append(c.Facts, runner.Event{Host: name, Role: role, Step: step, Why: why})
		}
	}
	c.Peers = append(c.Peers, p)
	c.Details[name] = []details.Detail{{Kind: details.Disk, Name: "/", Size: 1e11, Free: 6e10}}
}

// newCluster returns the example production at three sites, with two weeks of hourly backups.
func newCluster(name string) *Cluster {
	c := &Cluster{Details: map[string][]details.Detail{}}
	c.Name, c.State = name, "healthy"
	for i, role := range []string{"leader", "standby", "replica"} {
		c.addHost(fmt.Sprint("db", i+1), []string{"paris", "milan", "berlin"}[i], "etcd postgres poolers",
			"patroni|role="+role+"|state=streaming|lag=0.1 MB|timeline=4|PostgreSQL=17.12|Patroni=4.0.7",
			"etcd|role=follower|data=0.1 of 2147 MB|version=3.5.16", "pgbouncer|clients=31|waiting=0|version=1.24.1",
			"pgbackrest|version=2.55.1")
	}
	const haproxy = "haproxy|writes=db1|replicas=db2 db3|synchronous=db2|asynchronous=db3|version=3.0.11"
	c.addHost("lb1", "paris", "balancers", haproxy, "keepalived|holds=10.0.0.20|version=2.3.3")
	c.addHost("lb2", "milan", "balancers", haproxy, "keepalived|holds=-|version=2.3.3")
	c.Records = []runner.Event{
		record.Event("db1", observed.Cluster{Members: []observed.Member{{Name: "db1", Primary: true}}}),
		record.Event("db2", observed.Cluster{Members: []observed.Member{{Name: "db2", Synchronous: true}}}),
		record.Event("lb1", observed.VirtualIP{Held: true}),
		record.Event("lb1", observed.Balancer{Writes: []string{"db1"}}),
		record.Event("lb2", observed.Balancer{Writes: []string{"db1"}}),
	}
	yes := runner.Verdict{State: diagnosis.VerdictYes, Why: "through 10.0.0.20"}
	c.Impact = runner.Impact{Writes: yes, Reads: yes, Failover: yes, Restore: yes}
	c.addHistory("INFO: demoting self because DCS is not accessible and I was a leader")
	c.addHost("mon1", "berlin", "monitor", "pgmonitor|targets=21|alerts=0")
	c.addHost("backup1", "berlin", "backup", "pgbackrest|last backup=2027-01-15 07:00Z, incr|size=41.0 GB|version=2.55.1")
	list := []details.Detail{
		{Kind: details.Repository}, {Kind: details.Restorable, From: now - 336*3600, Until: now - 60},
		{Kind: details.RestoreTest, Text: details.Passed, Until: now - 160*3600},
	}
	for hour := int64(336); hour > 0; hour-- {
		kind := map[bool]string{true: "full", false: "incr"}[hour%168 == 0]
		list = append(list, details.Detail{Kind: details.Backup, Text: kind, Until: now - hour*3600, Size: 41e9})
	}
	for _, d := range list {
		d.Name = "backup1"
		c.Details[d.Name] = append(c.Details[d.Name], d)
	}
	const uri = "`postgresql://app@10.0.0.20:5000/app?connect_timeout=10&sslmode=verify-full&sslrootcert=ca.crt`"
	c.Connect = []Field{{"Writes", uri}, {"Reads", uri}, {"JDBC", uri}}
	return c
}

func (c *Cluster) addHistory(text string) {
	at := time.Unix(now, 0).UTC()
	c.History = historyreport.Report{Period: history.Period{Since: at}}
	for range 20 {
		c.History.Entries = append(c.History.Entries, historyreport.Entry{
			Time: at, Kind: historyreport.KindFailover, Text: text, Cause: historyreport.EtcdUnreachable, Why: text,
			Lines: []historyreport.Quote{{Host: "db2", Line: history.Line{Time: at, Text: text}}},
		})
	}
}

func (c *Cluster) addAudit(seen string) {
	host := &auditreport.Host{Peer: c.Peers[0]}
	for i, id := range audit.IDs() {
		host.Results = append(host.Results, audit.Judge(id, i%4 > 0, "%s", seen))
	}
	c.Audit = new(auditreport.Build(c.Name, []*auditreport.Host{host}, nil))
}

func render(t *testing.T, clusters ...*Cluster) string {
	t.Helper()
	var text strings.Builder
	if err := (Page{Time: time.Unix(now, 0), Version: "0.4.0", Clusters: clusters}).Write(&text); err != nil {
		t.Fatal(err)
	}
	return text.String()
}

func TestFiftyClusters(t *testing.T) {
	var all []*Cluster
	for i := range 50 {
		all = append(all, newCluster(fmt.Sprint("shop-", i)))
	}
	all[37].State, all[37].Connect[0].Value = "unhealthy", "database "+markup
	all[37].Faults = []runner.Event{{Host: "db3", Role: "preflight", Why: "preflight: / on db3 is full"}}
	status := render(t, all...)
	for _, c := range all {
		c.addAudit("shared_preload_libraries = pg_stat_statements")
	}
	audited := render(t, all...)
	if t.Logf("measured: %d bytes, and %d with an audit", len(status), len(audited)); len(audited) >= 2e6 {
		t.Error("the page has 2 MB or more")
	}
	if strings.Index(status, "shop-37") > strings.Index(status, "shop-0") {
		t.Error("the unhealthy cluster is not the first")
	}
	if *pagePath != "" {
		if err := os.WriteFile(*pagePath, []byte(status), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestMarkupStaysText(t *testing.T) {
	const hostile = "\"'`</style><xmp>`<xmp>"
	c := newCluster(hostile)
	c.addHost(hostile, hostile, "postgres backup", "patroni|role=leader|follows="+hostile, hostile+"|"+hostile+"="+hostile)
	for _, kind := range []details.Kind{
		details.Disk, details.Repository, details.Backup, details.Gap, details.RestoreTest,
	} {
		c.Details[hostile] = append(c.Details[hostile], details.Detail{Kind: kind, Name: hostile, Text: hostile, Until: 1})
	}
	c.Faults = []runner.Event{{Host: hostile, Why: hostile}, {Host: hostile, Why: hostile + ".", Effect: true}}
	c.Impact.Writes = runner.Verdict{State: hostile, Why: hostile}
	c.addHistory(hostile)
	c.History.Warnings = []historyreport.Warning{{Host: hostile, Why: hostile}}
	c.Notes, c.Skipped, c.Connect = c.Faults, []string{hostile}, []Field{{hostile, hostile}}
	c.addAudit(hostile)
	if page := render(t, c, c); strings.Contains(page, "<xmp") || strings.Contains(page, `"'`) ||
		!strings.Contains(page, "&lt;xmp&gt;") {
		t.Error(page)
	}
}

func TestWorkInProgressHasABar(t *testing.T) {
	c := newCluster("orders")
	c.addHost("db1", "", "postgres", "patroni|role=leader")
	p := gauge.Progress{Reading: gauge.Reading{What: "full backup", Unit: gauge.Bytes, Done: 5e11, Total: 2e12}}
	c.Notes = []runner.Event{{Host: "db1", Step: gauge.Subject, Why: p.String(), Figures: p.Figures()}}
	page := render(t, c)
	if !strings.Contains(page, `full backup: 500 GB of 2.0 TB<meter max="100" value="25">`) ||
		strings.Count(page, "500 GB") != 1 {
		t.Error(page)
	}
}

func TestFaultsMarkTheirSubject(t *testing.T) {
	for want, fault := range map[string]runner.Event{
		"db3 replica, db3 etcd follower": {Host: "db3", Finding: runner.Finding{Layer: runner.LayerHost}},
		"db2 etcd follower":              {Host: "db1", Role: "etcd", Finding: runner.Finding{Hosts: []string{"db2"}}},
		"lb1 balancer":                   {Host: "lb1", Role: "haproxy", Why: "haproxy: it cannot reach db1"},
		"lb2 balancer": {
			Host: "lb2", Role: "haproxy", Finding: runner.Finding{Hosts: []string{"db1", "lb2"}},
		},
		"db2 replica": {
			Host: "db3", Role: "patroni", Why: "db3 reports a lag",
			Finding: runner.Finding{Layer: runner.LayerReplication, Hosts: []string{"db1", "db2"}},
		},
		"": {Host: "mon1", Role: "pgmonitor", Why: "alert", Finding: runner.Finding{Layer: runner.LayerMonitoring}},
	} {
		c := newCluster("shop")
		c.page, c.Faults = &Page{}, []runner.Event{fault, {Host: "db1", Role: "patroni", Why: "an effect", Effect: true}}
		var marked []string
		for _, n := range c.listNodes() {
			if len(n.faults) > 0 {
				marked = append(marked, n.name+" "+n.kind)
			}
		}
		if got := strings.Join(marked, ", "); got != want {
			t.Errorf("%q marks %q, want %q", fault.Why, got, want)
		}
	}
}

func TestEffectsAreFolded(t *testing.T) {
	c := newCluster("shop")
	c.Impact.Writes = runner.Verdict{State: diagnosis.VerdictNo, Why: "there is no leader"}
	c.Faults = []runner.Event{
		{Host: "db1", Why: "is full"}, {Host: "db2", Why: "is full", Effect: true},
		{Host: "lb1", Why: "has no server", Effect: true}, {Host: "lb2", Why: "has no server", Effect: true},
	}
	page := render(t, c)
	for _, want := range []string{
		`<dt>Can write<dd><b class="bad">no</b>: there is no leader`, "<li><b>db1, db2: is full</b>\n<details>",
		"<summary>1 effect</summary><ul><li><b>lb1, lb2: has no server</b></ul>", "<br>cause: INFO: demoting",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q", want)
		}
	}
}

func TestCommitsWaitAsTheLeaderSays(t *testing.T) {
	for setting, want := range map[string]string{
		`"db2"`: "synchronous", "ANY 1 (db2,db3)": "synchronous (quorum of 1)", "ANY 1 (db2)": "synchronous",
		"db22": "asynchronous", "": "asynchronous",
	} {
		c := newCluster("shop")
		c.Details["db1"] = []details.Detail{{Kind: details.Synchronous, Text: setting}}
		if got := c.describeMember(c.Peers[1]).lines; !slices.Contains(got, want) {
			t.Errorf("%q: %q, want %q", setting, got, want)
		}
	}
}

func TestSilentClusterClaimsNothing(t *testing.T) {
	c := newCluster("shop")
	c.Facts, c.Details, c.Records = nil, nil, nil
	page := render(t, c)
	if !strings.Contains(page, "No leader") || !strings.Contains(page, "What can be restored is not known") ||
		strings.Contains(page, "No backup") {
		t.Error(page)
	}
	if c.Skipped = []string{"db1"}; c.Summarize()[0].Value != "not known (--limit)" {
		t.Errorf("without the leader in the run: %q", c.Summarize())
	}
}

func TestOnlyAdviceIsShownAsACommand(t *testing.T) {
	c := newCluster("orders")
	f := runner.Finding{Code: "stuck", Query: "`a` " + markup}.Cure("the application `b` hangs", advice.Run("site.yml"))
	c.Faults = []runner.Event{{Host: "db1", Why: f.String(), Finding: f}}
	var page strings.Builder
	if err := (Page{Time: time.Unix(now, 0), Clusters: []*Cluster{c}}).Write(&page); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"`b` hangs</b>",
		`<div class="command"><code>pgrun site.yml</code></div>`, ".md#stuck", "Query: `a` &lt;img"} {
		if !strings.Contains(page.String(), want) {
			t.Errorf("the page lacks %q", want)
		}
	}
}
