package diagnosis

import (
	"slices"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/runner"
)

// FindBrokenPromises returns a fault for each line of the impact that is "no" against the inventory's promise, unless
// the hosts have reported a fault. So a cluster is never healthy above such a line. events are the records and
// faults of its hosts.
func FindBrokenPromises(layout observed.Layout, events []runner.Event, queried []string) []runner.Event {
	found := FindBrokenFailover(layout, events, queried)
	if len(found) > 0 || slices.ContainsFunc(events, IsFault) {
		return found
	}
	v := collectViews(events, nil, queried)
	if v.layout = layout; len(v.clusters) == 0 || v.closed.Why != "" {
		return nil
	}
	leader, _ := v.findLeader()
	report := func(code fault.Code, what string, verdict runner.Verdict, cure advice.Text) {
		if verdict.State != VerdictNo {
			return
		}
		// The hosts do not look at the same moment, so a run looks again, and only warns.
		f := runner.Finding{Code: code, Layer: runner.LayerClients, Hosts: queried, Settles: graceTime}
		if code == fault.RestoreImpossible {
			f.Layer, f.Settles = runner.LayerArchive, 0
		}
		found = append(found, NewEvent(queried[0], f.Cure(what, cure).
			Explain("No host reports a fault, but %s.", verdict.Why)))
	}
	if !leader.StandbyLeader {
		report(fault.WritesImpossible, "clients cannot write", v.assessWrites(), v.adviseForClients())
	}
	if len(found) == 0 && v.areReadsPromised() {
		report(fault.ReadsImpossible, "clients cannot read", v.assessReads(), v.adviseForClients())
	}
	if layout.HasBackups && !leader.StandbyLeader {
		report(fault.RestoreImpossible, "the cluster cannot be restored", v.assessRestore(),
			advice.Say("if a backup is running, wait for it; otherwise ").Run("backup.yml"))
	}
	return found
}

func (v views) areReadsPromised() bool {
	return !slices.ContainsFunc(v.layout.Balancers, func(host string) bool { return v.balancers[host].MayRejectReads })
}

func (v views) adviseForClients() advice.Text {
	if v.layout.HasVirtualIP && len(v.holders) == 0 {
		return advice.Say("if a host that has left the inventory still has the address, stop keepalived or Pacemaker " +
			"there; then ").Run("site.yml")
	}
	return advice.Say("if this lasts, ").Run("site.yml")
}

func unexplained() group {
	return codes(fault.WritesImpossible, fault.ReadsImpossible, fault.RestoreImpossible)
}
