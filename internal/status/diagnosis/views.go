package diagnosis

import (
	"cmp"
	"slices"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/runner"
)

// views holds what the hosts of one cluster have observed, by reporting host.
type views struct {
	layout    observed.Layout
	clusters  map[string]observed.Cluster
	etcd      map[string]observed.Etcd
	balancers map[string]observed.Balancer
	holders   []string // of the virtual IP
	renewer   string   // the leader, if it renews its lock while its REST API does not respond
	archives  []observed.Archive
	archivers map[string]observed.Archiver
	closed    observed.Closed
	faults    []runner.Event
	queried   []string
}

func collectViews(records, faults []runner.Event, queried []string) views {
	v := views{
		clusters: recordsByHost[observed.Cluster](records), etcd: recordsByHost[observed.Etcd](records),
		balancers: recordsByHost[observed.Balancer](records), faults: faults, queried: queried,
		archivers: recordsByHost[observed.Archiver](records),
	}
	for _, e := range records {
		// The controller's own record has no role.
		if layout, ok := record.Parse[observed.Layout](e); ok && e.Role == "" {
			v.layout = layout
		}
		if ip, _ := record.Parse[observed.VirtualIP](e); ip.Held {
			v.holders = append(v.holders, e.Host)
		}
		if isRecordOf[observed.RenewedLock](e) {
			v.renewer = e.Host
		}
		if closed, ok := record.Parse[observed.Closed](e); ok {
			v.closed = closed
		}
		if archive, ok := record.Parse[observed.Archive](e); ok {
			v.archives = append(v.archives, archive)
		}
	}
	return v
}

func recordsByHost[T any](records []runner.Event) map[string]T {
	byHost := map[string]T{}
	for _, e := range records {
		if value, ok := record.Parse[T](e); ok {
			byHost[e.Host] = value
		}
	}
	return byHost
}

func (v views) isStopped() bool {
	return len(v.clusters) == 0 && slices.ContainsFunc(v.faults, func(e runner.Event) bool {
		return e.Finding.Stopped && slices.Contains(v.layout.Members, e.Host)
	})
}

// bestView returns the view of the member that sees the most. One that is cut off may have stale data from etcd.
func (v views) bestView() (best observed.Cluster) {
	for _, host := range v.layout.Members {
		view := v.clusters[host]
		if cmp.Or(compareBool(view.ReadsEtcd, best.ReadsEtcd), cmp.Compare(len(view.Members), len(best.Members)),
			cmp.Compare(view.LockLeft, best.LockLeft)) > 0 {
			best = view
		}
	}
	return best
}

func memberIn(view observed.Cluster, name string) (observed.Member, bool) {
	return lists.Find(view.Members, func(m observed.Member) bool { return m.Name == name })
}

// findMember returns a member's state, from its own report if there is one.
func (v views) findMember(name string) (observed.Member, bool) {
	for _, host := range append([]string{name}, v.layout.Members...) {
		if m, seen := memberIn(v.clusters[host], name); seen {
			return m, true
		}
	}
	return observed.Member{}, false
}

// isIsolated reports whether a member has lost both etcd and the members that still have it. Such a leader cannot
// renew its lock, and demotes itself.
func (v views) isIsolated(name string) bool {
	best := v.bestView()
	if _, seen := memberIn(best, name); seen || !best.ReadsEtcd {
		return false
	}
	etcd, reported := v.etcd[name]
	return !v.clusters[name].ReadsEtcd || reported && !etcd.InQuorum
}

// findLeader returns the member that works as the leader. Without etcd, Patroni's failsafe mode may keep one running.
func (v views) findLeader() (observed.Member, bool) {
	names := v.layout.Members
	if best := v.bestView(); best.ReadsEtcd && best.Leader != "" {
		names = []string{best.Leader}
	}
	for _, name := range names {
		if m, _ := v.findMember(name); m.Up && (m.Primary || m.StandbyLeader) && !v.isIsolated(name) {
			return m, true
		}
	}
	return observed.Member{}, false
}

// whyStopped returns the harm if a fault keeps a host from giving an ability, or "".
func (v views) whyStopped(host string, ability runner.Ability) string {
	for _, e := range v.faults {
		if e.Finding.Stops&ability != 0 && (subjectOf(e) == host || isReplicatedLockout(e)) {
			return describeHarm(e, ability)
		}
	}
	return ""
}

// subjectOf returns the host to which the Stops and Hinders of a fault apply.
func subjectOf(e runner.Event) string {
	if len(e.Finding.Hosts) == 1 {
		return e.Finding.Hosts[0]
	}
	return e.Host
}
