package diagnosis

import (
	"slices"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/runner"
)

// isEligible reports whether Patroni's tags and settings let it promote a replica.
func isEligible(view observed.Cluster, m observed.Member) bool {
	return m.Barred == "" && (m.Synchronous || !view.Synchronous)
}

// describeBars returns the tags and settings that rule out replicas, in parentheses, or "".
func describeBars(view observed.Cluster, leader string) string {
	var bars []string
	for _, m := range view.Members {
		if m.Name != leader && m.Barred != "" && !slices.Contains(bars, m.Barred) {
			bars = append(bars, m.Barred)
		}
	}
	if len(bars) == 0 {
		return ""
	}
	return " (" + joinHosts(bars) + ")"
}

// assessSuccessors returns the verdict on a failover by the replicas that the new leader would have.
func assessSuccessors(view observed.Cluster, leader string, candidates []string) runner.Verdict {
	verdict := yes("to %s", joinHosts(candidates))
	for _, successor := range candidates {
		left := slices.DeleteFunc(slices.Clone(view.Members), func(m observed.Member) bool {
			return m.Name == leader || m.Name == successor || !m.Up || m.IsDetached
		})
		switch canConfirm := func(m observed.Member) bool { return !m.NoSync }; {
		case view.IsStrict && !slices.ContainsFunc(left, canConfirm):
			return no("%s would have no synchronous replica, so synchronous_mode_strict would block all writes", successor)
		case len(left) == 0:
			verdict = yes("to %s, which would then be alone", successor)
		}
	}
	return verdict
}

// listVoters returns the members that etcd's leader counts, or else those of the inventory.
func (v views) listVoters() (voters []observed.Voter) {
	for _, host := range v.layout.Etcd {
		if listed := v.etcd[host].Voters; len(listed) > len(voters) { // a member may have become a cluster of its own
			voters = listed
		}
	}
	if len(voters) > 0 {
		return voters
	}
	for _, host := range v.layout.Etcd {
		voters = append(voters, observed.Voter{Host: host, HasStarted: true})
	}
	return voters
}

// IsCompared reports whether FindPoolFaults or FindBrokenPromises needs an event.
func IsCompared(e runner.Event) bool {
	return IsFault(e) || isRecordOf[observed.Pool](e) || isRecordOf[observed.SessionState](e) ||
		isRecordOf[observed.Cluster](e) || isRecordOf[observed.Etcd](e) || isRecordOf[observed.Balancer](e) ||
		isRecordOf[observed.VirtualIP](e) || isRecordOf[observed.Closed](e) || isRecordOf[observed.Archive](e)
}

func isRecordOf[T any](e runner.Event) bool {
	_, is := record.Parse[T](e)
	return is
}

// FindBrokenFailover returns a fault if a cluster cannot fail over although its inventory promises that, and no host
// has reported why. events are the records and faults of its hosts.
func FindBrokenFailover(layout observed.Layout, events []runner.Event, queried []string) []runner.Event {
	v := collectViews(events, Order(events, queried), queried)
	v.layout = layout
	leader, found := v.findLeader()
	if !found || len(v.clusters) < len(layout.Members) || len(v.etcd) < len(layout.Etcd) ||
		!v.isFailoverPromised(leader.Name) || slices.ContainsFunc(v.faults, mayPreventFailover) {
		return nil
	}
	verdict := v.assessFailover()
	// A replica's view may be an HA loop behind, so the leader must agree.
	v.clusters = map[string]observed.Cluster{leader.Name: v.clusters[leader.Name]}
	if verdict.State != VerdictNo || v.assessFailover().State != VerdictNo {
		return nil
	}
	f := runner.Finding{
		Code: fault.FailoverImpossible, Layer: runner.LayerReplication, Hosts: layout.Members,
		Settles: time.Minute, // a few HA loops
	}
	return []runner.Event{NewEvent(leader.Name, f.Cure("the cluster would not survive the loss of its leader",
		advice.Say("to restore the inventory's members, tags and settings, ").Run("site.yml")).
		Explain("The inventory promises a failover, but %s.", verdict.Why))}
}

func (v views) isFailoverPromised(leader string) bool {
	const minToSurvive = 3
	return v.clusters[leader].PromisesFailover && !slices.Equal(v.layout.Balancers, []string{leader}) &&
		(len(v.layout.Etcd) >= minToSurvive || !slices.Contains(v.layout.Etcd, leader))
}

func mayPreventFailover(e runner.Event) bool {
	f := e.Finding
	if codes(fault.CommitsLost, fault.WatchDown).has(e) {
		return false
	}
	return f.Layer <= runner.LayerReplication && f.Layer != runner.LayerMachine && !isOver(e) ||
		f.Stops&runner.Failover != 0 || codes(fault.PatroniPaused, fault.MemberSettingDiffers, fault.BackendDisabled,
		fault.BalancerTLSFailed, fault.DataCorrupted, fault.ChecksumFailures, fault.MajorUpgradeNeeded).has(e)
}
