package health

import (
	"fmt"

	"github.com/pgrun/pgrun/roles/naming"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// Removal is what the members that stay say about the departing one.
type Removal struct {
	Departing string
	Stay      []runner.Peer
	Snapshot  rest.Snapshot
	Strict    int // standbys without which commits would stop
}

// Refusals returns why a host cannot be removed now. Another dead member is no
// reason: it may be removed next.
func (d Removal) Refusals() []string {
	if len(d.Stay) == 0 {
		return []string{d.Departing + " is the only database host of the cluster"}
	}
	cluster, ok := d.Cluster()
	if !ok {
		return []string{fmt.Sprintf("the REST API does not answer on any host that stays: look at `journalctl -u patroni` on %s", d.Stay[0].Name)}
	}
	refusals, departing := Quiet(cluster), naming.Shown(d.Departing)
	leader := cluster.Leader()
	if leader == "" {
		return append(refusals, "there is no leader: wait until one leads, see `patronictl list`")
	}
	standbys, after := d.standbys(cluster)
	if leader == d.Departing && standbys == 0 {
		refusals = append(refusals, departing+" leads, and no replica could take over: one must stream and have caught up")
	}
	if leader == d.Departing {
		after--
	}
	if d.Strict > after {
		refusals = append(refusals, fmt.Sprintf("without %s there are %d standbys that can be synchronous, and patroni.synchronous_mode_strict stops all commits with less than %d: "+
			"add a standby, or take synchronous_mode_strict back", departing, max(after, 0), d.Strict))
	}
	return refusals
}

// standbys counts the replicas that stay and have caught up: those that may lead, and those
// for which a commit can wait.
func (d Removal) standbys(c rest.Cluster) (all, synchronous int) {
	leader := c.Leader()
	lead, _ := c.Member(leader)
	for _, m := range c.Members {
		if m.Name == d.Departing || m.Name == leader || Behind(m, lead, d.Snapshot.Senders()) != "" {
			continue
		}
		if !rest.On(m.Tags["nofailover"]) {
			all++
		}
		if d.confirms(leader, m) {
			synchronous++
		}
	}
	return all, synchronous
}

// confirms reports whether a commit can wait for a standby: the leader itself sends to it, or
// may do so once another leads.
func (d Removal) confirms(leader string, m rest.Member) bool {
	node, known := d.Snapshot.Nodes[leader]
	return !rest.On(m.Tags["nosync"]) && (!known || leader == d.Departing || node.SendsTo(m.Name))
}

// Cluster returns what a member that stays says, and whether one answers.
func (d Removal) Cluster() (rest.Cluster, bool) {
	for _, p := range d.Stay {
		if c, ok := d.Snapshot.Clusters[p.Name]; ok {
			return c, true
		}
	}
	return rest.Cluster{}, false
}

// Leader returns the member that leads; "" means none.
func (d Removal) Leader() string {
	c, _ := d.Cluster()
	return c.Leader()
}
