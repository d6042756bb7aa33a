package diagnosis

import (
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/runner"
)

// aftermath is how long replicas, poolers and balancers may take to get over an event such as a crash.
const aftermath = 30 * time.Second

func isOver(e runner.Event) bool { return e.Finding.Ago > aftermath }

// canExplain is canCause, unless the cause consists of past events that the other fault has outlasted.
func (t table) canExplain(cause, e runner.Event) bool {
	// These stay long after their cause.
	lingers := codes(fault.ChecksumFailures, fault.AlertFiring)
	switch {
	case cause.Finding.Ago-e.Finding.Ago > aftermath && !lingers.has(e):
		return false
	case e.Finding.Code == fault.BackupFailed && codes(fault.ArchiveGap, fault.WALDropped).has(cause):
		return false // a new backup needs no earlier WAL
	}
	return t.canCause(cause, e)
}

// blocksWrites reports whether a fault is a reason why no client can write on the leader.
func (v views) blocksWrites(e runner.Event, leader string) bool {
	host := subjectOf(e)
	return e.Finding.Code == fault.BalancerNoPrimary ||
		e.Finding.Stops&runner.Writes != 0 && (host == leader || slices.Contains(v.layout.Balancers, host))
}

// unfoldOutage is for a cluster to which no client can write. If the reason was taken for an effect of a host that
// writes do not need, such as a replica that has been down for days, it becomes the first fault.
func (v views) unfoldOutage(faults []Fault) []Fault {
	leader, found := v.findLeader()
	blocks := func(e runner.Event) bool { return v.blocksWrites(e, leader.Name) }
	blockers, rest := partition(v.faults, blocks)
	if !found || len(blockers) == 0 || slices.ContainsFunc(faults, func(f Fault) bool { return blocks(f.Cause) }) {
		return faults
	}
	first, causes := blockers[0], newTable()
	needed := v.listNeededHosts(first, leader.Name)
	for _, f := range faults {
		isNeeded := f.Cause.Finding.Layer == runner.LayerProcedure || slices.ContainsFunc(f.listSubjects(),
			func(host string) bool { return slices.Contains(needed, host) })
		if isNeeded && (isLink(first) || causes.explains(f, first)) {
			return faults
		}
	}
	effects, rest := partition(rest, func(e runner.Event) bool { return causes.canExplain(first, e) })
	return append(Fold(append(blockers, effects...), v.queried), Fold(rest, v.queried)...)
}

// listSubjects returns the hosts that a fault is about. Those of a network fault are on both of its sides.
func (f Fault) listSubjects() (hosts []string) {
	if f.Cause.Finding.Layer == runner.LayerNetwork {
		return suspectsOf(f.Cause)
	}
	for _, e := range append([]runner.Event{f.Cause}, f.Repeats...) {
		hosts = append(hosts, suspectsOf(e)[0])
	}
	return hosts
}

// listNeededHosts returns the hosts whose faults can be behind a blocker of writes.
func (v views) listNeededHosts(blocker runner.Event, leader string) []string {
	if blocker.Finding.Code != fault.CommitsWaiting && blocker.Finding.Code != fault.NoSynchronousReplica {
		return append([]string{leader}, v.layout.Balancers...)
	}
	var confirming []string
	for _, m := range v.bestView().Members {
		if m.Synchronous {
			confirming = append(confirming, m.Name)
		}
	}
	if len(confirming) == 0 {
		return v.layout.Members
	}
	return append(confirming, leader)
}
