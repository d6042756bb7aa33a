package etcd

import (
	"cmp"

	clusterrole "github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/runner"
)

// The timing within one site is etcd's own. That between sites bears round trips of 200 ms, and an
// election, which begins within twice the timeout, takes less than half of Patroni's usual retry_timeout.
const (
	nearHeartbeat, nearElection = 100, 1000
	farHeartbeat, farElection   = 200, 2000
)

func spansSites(v *runner.View) bool { return len(clusterrole.Sites(v, Name)) > 1 }

// timing follows from the inventory and not from a measurement, so that all members come to the same.
func (r *Role) timing(v *runner.View) api.Timing {
	if r.HeartbeatInterval == 0 && r.ElectionTimeout == 0 && spansSites(v) {
		return api.Timing{HeartbeatInterval: farHeartbeat, ElectionTimeout: farElection}
	}
	return api.Timing{
		HeartbeatInterval: cmp.Or(r.HeartbeatInterval, nearHeartbeat),
		ElectionTimeout:   cmp.Or(r.ElectionTimeout, nearElection),
	}
}

// withTiming adds the timing to what a member publishes, where the members are at several sites.
func (r *Role) withTiming(v *runner.View, told api.Published) any {
	if !spansSites(v) {
		return told
	}
	return struct {
		api.Published
		api.Timing
	}{told, r.timing(v)}
}

// validateEqualTiming refuses a timing that was written for one site's hosts only.
func validateEqualTiming(v *runner.View) {
	first := v.First(Name)
	here, there := api.TimingOf(v.Host), api.TimingOf(first)
	if here == there {
		return
	}
	key := "election_timeout"
	if here.ElectionTimeout == there.ElectionTimeout {
		key = "heartbeat_interval"
	}
	v.Problem(key, "heartbeat_interval and election_timeout are %d and %d ms here, and %d and %d ms on %s: "+
		"members that differ depose each other's leaders; write them where they apply to all members",
		here.HeartbeatInterval, here.ElectionTimeout, there.HeartbeatInterval, there.ElectionTimeout, first.Name)
}
