package statuspage

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/status/details"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/runner"
)

// tier is a row of the drawing. Data flows from each to the next.
type tier int

const (
	tierAddress  tier = iota // virtual IPs
	tierBalancer             // and the source of a standby cluster
	tierLeader
	tierReplica // all that receives WAL
	tierSupport // etcd and monitors
)

// node is a box: a host in one of its functions, or something outside the cluster's hosts.
type node struct {
	tier             tier
	name, kind, site string
	lines            []string
	faults           []string
	isSkipped        bool
	parents          []string // names in the tier above
	edge             string   // the class of the lines from them
}

func (n *node) addLine(label, value string) {
	if value != "" {
		n.lines = append(n.lines, label+value)
	}
}

func (c *Cluster) listNodes() []node {
	nodes := c.listAddresses()
	for _, p := range c.Peers {
		if p.In("balancers") {
			nodes = append(nodes, c.describeBalancer(p))
		}
		if p.In("postgres") {
			nodes = append(nodes, c.describeMember(p))
		}
		if p.In("etcd") {
			nodes = append(nodes, c.newNode(p, tierSupport, "etcd "+c.findFact(p.Name, "etcd", details.FactRole), "etcd"))
		}
		if p.In(runner.Monitors) {
			nodes = append(nodes, c.newNode(p, tierSupport, "monitor", "pgmonitor"))
		}
	}
	if len(c.listLeaders()) == 0 && len(c.listGroup("postgres")) > 0 && len(c.Skipped) == 0 {
		nodes = append(nodes, node{tier: tierLeader, name: "No leader", faults: []string{"none has reported"}})
	}
	nodes = append(nodes, lists.Map(c.ListTimelines(), c.describeRepository)...)
	nodes = append(nodes, c.describePartner()...)
	slices.SortStableFunc(nodes, func(a, b node) int { return cmp.Compare(a.tier, b.tier) })
	return nodes
}

// newNode returns a host's box, marked with the faults of these roles and of the machine.
func (c *Cluster) newNode(p runner.Peer, at tier, kind string, roles ...string) node {
	n := node{tier: at, name: p.Name, kind: kind, site: p.Site, isSkipped: slices.Contains(c.Skipped, p.Name)}
	if n.isSkipped {
		n.lines = []string{"not in this run"}
	}
	roles = append(roles, "", "preflight", "pki")
	var marked []string // a box has room for one fault of each role
	for _, e := range c.listCausesOn(p.Name) {
		if !slices.Contains(roles, e.Role) || slices.Contains(marked, e.Role) {
			continue
		}
		n.faults, marked = lists.AppendNew(n.faults, labelFault(e)), append(marked, e.Role)
		if e.Finding.Layer == runner.LayerHost || e.Finding.Stopped {
			break
		}
	}
	return n
}

func labelFault(e runner.Event) string {
	what := cmp.Or(map[string]string{"patroni": "Patroni", "": "Host", "preflight": "Host"}[e.Role], spellOut(e.Role))
	switch f := e.Finding; {
	case f.Stopped:
		return "stopped"
	case f.Layer == runner.LayerHost:
		return "unreachable"
	case f.Layer == runner.LayerNetwork:
		return "Network: see the faults"
	case f.Kind == runner.FaultDown:
		return what + " is down"
	case f.Layer == runner.LayerArchive:
		return "Archive: see the faults"
	}
	return what + ": see the faults"
}

// listHeld returns the virtual IPs that a host has now.
func (c *Cluster) listHeld(p runner.Peer) (addresses []string) {
	if findRecord[observed.VirtualIP](c, p.Name).Held {
		for _, claims := range p.Claims {
			addresses = append(addresses, lists.Map(claims.Shared, netip.Addr.String)...)
		}
	}
	return addresses
}

func (c *Cluster) listAddresses() (nodes []node) {
	for _, p := range c.Peers {
		for _, claims := range p.Claims {
			for _, address := range claims.Shared {
				if !slices.ContainsFunc(nodes, func(n node) bool { return n.name == address.String() }) {
					nodes = append(nodes, c.describeAddress(address.String(), p.Site))
				}
			}
		}
	}
	return nodes
}

func (c *Cluster) describeAddress(address, site string) node {
	n := node{tier: tierAddress, name: address, kind: "virtual IP", site: site}
	var holders []string
	for _, p := range c.Peers {
		if slices.Contains(c.listHeld(p), address) {
			holders, n.site = append(holders, p.Name), p.Site
		}
	}
	switch n.addLine("held by ", strings.Join(holders, ", ")); {
	case len(holders) > 1:
		n.faults = []string{"on several hosts"}
	case len(holders) == 0 && len(c.Skipped) == 0:
		n.faults = []string{"no holder found"}
	}
	return n
}

func (c *Cluster) describeBalancer(p runner.Peer) node {
	n := c.newNode(p, tierBalancer, "balancer", "haproxy", "keepalived", "pacemaker", "pgbouncer")
	n.parents = c.listHeld(p)
	if !p.In("postgres") {
		n.addLine("PgBouncer, clients: ", c.findFact(p.Name, "pgbouncer", details.FactClients))
	}
	n.addLine("HAProxy, writes to ", strings.Join(findRecord[observed.Balancer](c, p.Name).Writes, " "))
	return n
}

func (c *Cluster) describeMember(p runner.Peer) node {
	fact := func(name string) string { return c.findFact(p.Name, "patroni", name) }
	n := c.newNode(p, tierReplica, "member", "patroni", "pgbouncer", "pgbackrest")
	if slices.Contains(c.listLeaders(), p.Name) {
		n.tier, n.kind, n.parents = tierLeader, fact(details.FactRole), []string{fact(details.FactFollows)}
		for _, balancer := range c.listGroup("balancers") {
			if slices.Contains(findRecord[observed.Balancer](c, balancer.Name).Writes, p.Name) {
				n.parents = append(n.parents, balancer.Name)
			}
		}
		n.addLine("PostgreSQL ", fact(details.FactPostgres))
		n.addLine("behind its source by ", fact(details.FactBehind))
	} else if fact(details.FactRole) != "" {
		c.describeReplica(&n, p)
	}
	n.addLine("PgBouncer, clients: ", c.findFact(p.Name, "pgbouncer", details.FactClients))
	if fact(details.FactRestartDue) != "" {
		n.addLine("", "a restart is due")
	}
	return n
}

// The parts of synchronous_standby_names.
var (
	quorumSetting = regexp.MustCompile(`^ANY (\d+) \(.*,`)
	hostWord      = regexp.MustCompile(`\w([\w.-]*\w)?`)
)

func (c *Cluster) describeReplica(n *node, p runner.Peer) {
	fact := func(name string) string { return c.findFact(p.Name, "patroni", name) }
	n.kind, n.edge = "replica", "async"
	n.addLine(fact(details.FactState)+", lag ", fact(details.FactLag))
	n.addLine("delayed by ", fact(details.FactDelay))
	isWaitedFor, how := c.findMember(p.Name).Synchronous, "synchronous"
	// The leader's setting is ahead of what Patroni has recorded in etcd.
	for _, d := range c.listDetails(cmp.Or(c.listLeaders()...), details.Synchronous) {
		isWaitedFor = slices.ContainsFunc(hostWord.FindAllString(d.Text, -1), func(name string) bool {
			return strings.EqualFold(name, p.Name)
		})
		if found := quorumSetting.FindStringSubmatch(d.Text); found != nil {
			how = "synchronous (quorum of " + found[1] + ")"
		}
	}
	if isWaitedFor {
		n.edge = "sync"
	} else {
		how = "asynchronous"
	}
	if len(c.listLeaders())+len(c.Skipped) > 0 { // without a leader there are no commits
		n.addLine("", how)
	}
	if published, _ := rest.PublishedBy(p); published.Cascades {
		n.kind = "cascading replica"
	} else if fact(details.FactState) == "streaming" || len(n.faults) == 0 {
		n.parents = c.listLeaders()
	}
}

func (c *Cluster) describeRepository(t Timeline) node {
	n := node{tier: tierReplica, name: t.Title(), kind: "repository"}
	for _, p := range c.listGroup(runner.Backups) {
		if p.Name == t.Name {
			n = c.newNode(p, tierReplica, n.kind, "pgbackrest")
		}
	}
	if t.Unread != "" {
		if len(n.faults) == 0 && len(c.Skipped) == 0 {
			n.faults = []string{"could not be read"}
		}
		return n
	}
	n.parents, n.edge, n.lines = c.listLeaders(), "archive", []string{"nothing to restore"}
	for _, d := range t.items {
		if d.Kind == details.Restorable {
			n.lines = []string{"restorable until", formatTime(d.Until)}
		}
	}
	if last := len(t.Periods) - 1; last >= 0 && t.Periods[last].Class == "gap" {
		n.faults = []string{"a gap in the WAL"}
	}
	return n
}

func (c *Cluster) describePartner() []node {
	n := node{tier: tierReplica, name: c.Partner, kind: "partner cluster", edge: "async"}
	if source := c.listValues("patroni", details.FactFollows); len(source) > 0 {
		n.tier, n.name, n.kind = tierBalancer, source[0], "source"
	}
	if n.name == "" {
		return nil
	}
	at := slices.IndexFunc(c.page.Clusters, func(other *Cluster) bool { return other.Name == n.name })
	if at < 0 {
		n.lines, n.isSkipped = []string{"not in this run"}, true
		return []node{n}
	}
	other := c.page.Clusters[at]
	if len(other.Faults) > 0 {
		n.faults = []string{other.State}
	}
	if lag := other.listValues("patroni", details.FactBehind); len(lag) > 0 && n.tier == tierReplica {
		n.kind, n.parents, n.lines = "standby cluster", c.listLeaders(), []string{"lag " + lag[0], "asynchronous"}
	}
	return []node{n}
}
