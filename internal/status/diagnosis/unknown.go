package diagnosis

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/runner"
)

// The roles whose records the impact is made of, or whose faults the table of causes tells apart.
const (
	rolePatroni    = "patroni"
	roleEtcd       = "etcd"
	roleHAProxy    = "haproxy"
	roleKeepalived = "keepalived"
	rolePacemaker  = "pacemaker"
	rolePgBouncer  = "pgbouncer"
	rolePgBackRest = "pgbackrest"
	roleMonitor    = "pgmonitor"
)

// IsUnknown reports whether a fault says only that pgrun could not read something.
func IsUnknown(e runner.Event) bool { return toStatusEvent(e).Finding.Kind == runner.FaultUnknown }

// mayRun reports whether a role's service may be serving on one of the hosts although it has reported nothing: the host
// was not queried, only the login has failed, or pgrun could not read the service's state.
func (v views) mayRun(role string, hosts ...string) bool {
	return slices.ContainsFunc(hosts, func(host string) bool {
		return !slices.Contains(v.queried, host) || v.isUnread(role, host) ||
			slices.ContainsFunc(v.faults, func(e runner.Event) bool { return e.Host == host && isOnlySSH(e) })
	})
}

// isUnread reports whether pgrun has reached a host, but could not read a role's state there.
func (v views) isUnread(role, host string) bool {
	return slices.ContainsFunc(v.faults, func(e runner.Event) bool {
		return e.Host == host && IsUnknown(e) && (e.Role == role || e.Role == "")
	})
}

// mayHoldIP reports whether a balancer's report leaves open if it has the virtual IP.
func (v views) mayHoldIP(host string) bool {
	return v.mayRun(roleKeepalived, host) || v.mayRun(rolePacemaker, host)
}

// listUnseen returns the members that may be serving, although neither they nor another member has reported them.
func (v views) listUnseen() []string {
	return slices.DeleteFunc(slices.Clone(v.layout.Members), func(name string) bool {
		_, isSeen := v.findMember(name)
		return isSeen || !v.mayRun(rolePatroni, name)
	})
}

// explainBlindness returns "unknown" if those who have reported do not speak for the cluster: there are none, or they
// have lost both etcd and members that may work without them. Otherwise it returns the zero value.
func (v views) explainBlindness() runner.Verdict {
	switch unseen := v.listUnseen(); {
	case len(unseen) == 0 || v.bestView().ReadsEtcd && !v.lacksQuorum():
		return runner.Verdict{}
	case len(v.clusters) == 0:
		return unknown("no member has reported its state")
	default:
		return unknown("%s did not report, and no member that did can reach them or etcd's quorum", joinHosts(unseen))
	}
}

// lacksQuorum reports whether the members of etcd that have reported are all outside a quorum. Patroni may then serve
// what it has read earlier.
func (v views) lacksQuorum() bool {
	return len(v.etcd) > 0 && !slices.ContainsFunc(v.layout.Etcd, func(host string) bool { return v.etcd[host].InQuorum })
}

// DescribeUnasked returns a sentence on the hosts of a cluster that --limit or --local has left out, or "".
func DescribeUnasked(records []runner.Event, queried []string) string {
	v := collectViews(records, nil, queried)
	var seen, others []string
	for _, host := range slices.Concat(v.layout.Members, v.layout.Etcd, v.layout.Balancers, v.layout.BackupHosts) {
		switch m, isSeen := v.findMember(host); {
		case slices.Contains(queried, host):
		case isSeen && !slices.Contains(seen, host+" "+describeMember(m)):
			seen = append(seen, host+" "+describeMember(m))
		case !isSeen && !slices.Contains(others, host):
			others = append(others, host)
		}
	}
	var parts []string
	if len(seen) > 0 {
		parts = append(parts, "Patroni reports that "+strings.Join(seen, ", "))
	}
	if len(others) > 0 {
		parts = append(parts, "the state of "+joinHosts(others)+" is unknown")
	}
	if len(parts) == 0 {
		return ""
	}
	return "Not all hosts were asked: " + strings.Join(parts, "; ") + "."
}

func describeMember(m observed.Member) string {
	switch {
	case !m.Up:
		return "runs no PostgreSQL"
	case m.Primary:
		return "is the leader"
	case m.StandbyLeader:
		return "is the standby leader"
	case m.Synchronous:
		return "is a synchronous replica"
	}
	return "is a replica"
}
