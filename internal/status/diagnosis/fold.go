package diagnosis

import (
	"slices"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/runner"
)

// Fault is one cause, with all that follows from it.
type Fault struct {
	Cause runner.Event
	// Repeats are the reports of this fault from other hosts, and of the same fault on other hosts.
	Repeats []runner.Event
	// Effects have no advice, where the role has set it apart: it might lead to a host that is down.
	Effects []runner.Event

	cutOff []string // hosts that do not speak for the cluster
}

// Hosts returns the hosts that have the fault. All members report the fault of one, which is listed under that one.
func (f Fault) Hosts() []string {
	return lists.Map(f.listByHost(), func(e runner.Event) string { return e.Host })
}

// ListVariants returns what further hosts have of the fault, where that reads differently.
func (f Fault) ListVariants() []runner.Event {
	return slices.DeleteFunc(f.listByHost(), func(e runner.Event) bool {
		return e.Why == f.Cause.Why || isSameMember(f.Cause, e)
	})
}

// listByHost returns the first report for each of Hosts.
func (f Fault) listByHost() (firsts []runner.Event) {
	reports := append([]runner.Event{f.Cause}, f.Repeats...)
	for _, e := range reports {
		if about := e.Finding.Object; about == suspectsOf(e)[0] && hasReportOf(reports, about) {
			e.Host = about
		}
		if !hasReportOf(firsts, e.Host) {
			firsts = append(firsts, e)
		}
	}
	return firsts
}

func hasReportOf(events []runner.Event, host string) bool {
	return slices.ContainsFunc(events, func(e runner.Event) bool { return e.Host == host })
}

// Fold groups the ordered faults of one cluster by their causes. queried lists the hosts that pgrun has tried to reach.
func Fold(ordered []runner.Event, queried []string) []Fault {
	if len(ordered) == 0 {
		return nil
	}
	lostCommits, rest := partition(ordered, isLostCommits)
	if len(lostCommits) > 0 && len(rest) > 0 {
		return append(Fold(lostCommits, queried), Fold(rest, queried)...)
	}
	losses, rest := foldLosses(ordered)
	network, rest := foldLinks(rest, queried)
	network = append(losses, network...)
	f := folding{table: newTable(), pending: rest}
	for len(f.pending) > 0 {
		if f.pending[0].Finding.Layer >= runner.LayerNetwork {
			f.faults, network = append(f.faults, network...), nil
		}
		f.place(0)
	}
	return append(f.faults, network...)
}

// isLostCommits reports whether a fault is about lost commits. It is shown first, and neither has a cause nor explains
// the present state.
func isLostCommits(e runner.Event) bool { return e.Finding.Code == fault.CommitsLost }

// Flatten returns each cause, followed by its repeats and effects with Effect set.
func Flatten(faults []Fault) (events []runner.Event) {
	for _, f := range faults {
		events = append(events, f.Cause)
		for _, e := range slices.Concat(f.Repeats, f.Effects) {
			e.Effect = true
			events = append(events, e)
		}
	}
	return events
}

// folding is the state of Fold.
type folding struct {
	table
	pending []runner.Event
	faults  []Fault
}

// place adds a pending event to the fault that explains it, or else as a new fault. Its cause may be in a higher layer,
// as a lock that holds up replay is, and is then placed first.
func (f *folding) place(i int) {
	e := f.pending[i]
	f.pending = slices.Delete(f.pending, i, i+1)
	for !f.attach(e) {
		isCause := func(c runner.Event) bool { return f.canExplain(c, e) && !f.canExplain(e, c) }
		cause := slices.IndexFunc(f.pending, isCause)
		if cause < 0 {
			f.faults = append(f.faults, Fault{Cause: e})
			return
		}
		f.place(cause)
	}
}

// attach adds an event to a known fault, and reports whether it belongs to one.
func (f *folding) attach(e runner.Event) bool {
	i := slices.IndexFunc(f.faults, func(known Fault) bool { return isRepeat(known.Cause, e) })
	if i >= 0 {
		f.faults[i].Repeats = append(f.faults[i].Repeats, e)
	} else if i = slices.IndexFunc(f.faults, func(known Fault) bool { return f.explains(known, e) }); i >= 0 {
		f.faults[i].addEffect(e)
	}
	return i >= 0
}

// isRepeat reports whether two reports are of one fault. Hosts share a fault only if one cure serves them all.
func isRepeat(first, e runner.Event) bool {
	a, b := first.Finding, e.Finding
	switch {
	case first.Role != e.Role || a.Code != b.Code:
		return false
	case a.Object != b.Object:
		return alikeOnReplicas().has(e) && len(a.Hosts) > 1 && len(b.Hosts) > 1 && a.Hosts[1] == b.Hosts[1]
	case a.Code == fault.Other, a.Code == fault.CheckFailed, a.Object == "" && isSameHost(first, e):
		return first.Why == e.Why // these have no other identity
	case isSameMember(first, e):
		return true
	case len(a.Steps) == 0:
		return first.Why == e.Why // the cure is not set apart
	}
	return a.Advice().Equal(b.Advice())
}

func (f *Fault) addEffect(e runner.Event) {
	p := e.Problem()
	p.Steps = nil
	f.Effects = append(f.Effects, e.With(p))
}

func (t table) explains(f Fault, e runner.Event) bool {
	if slices.Contains(f.cutOff, e.Host) && cutOffSymptoms().has(e) {
		return true
	}
	leadsTo := func(known runner.Event) bool { return t.canExplain(known, e) }
	if isOver(f.Cause) { // an effect that lingers must not bring newer faults under it
		return leadsTo(f.Cause) || slices.ContainsFunc(f.Repeats, leadsTo)
	}
	return leadsTo(f.Cause) || slices.ContainsFunc(f.Repeats, leadsTo) || slices.ContainsFunc(f.Effects, leadsTo)
}

// isOnlySSH reports whether pgrun cannot log in to a host that the other hosts do not miss.
func isOnlySSH(e runner.Event) bool {
	return e.Finding.Layer == runner.LayerHost && e.Finding.Kind != runner.FaultCause
}

// isDead reports whether a fault is a host that nobody reaches.
func isDead(e runner.Event) bool { return e.Finding.Layer == runner.LayerHost && !isOnlySSH(e) }

// suspectsOf returns the hosts on which the cause of a fault may lie.
func suspectsOf(e runner.Event) []string {
	if len(e.Finding.Hosts) == 0 {
		return []string{e.Host}
	}
	return e.Finding.Hosts
}

// Diagnose is Fold and Assess, with the cures that depend on the state of the whole cluster.
func Diagnose(records, ordered []runner.Event, queried []string) ([]Fault, runner.Impact) {
	lostCommits, ordered := partition(ordered, isLostCommits)
	faults, impact := diagnoseState(records, ordered, queried)
	return append(AddNextCommands(Fold(lostCommits, queried), queried), faults...), impact
}

func diagnoseState(records, ordered []runner.Event, queried []string) ([]Fault, runner.Impact) {
	faults, impact := Fold(ordered, queried), Assess(records, ordered, queried)
	if len(faults) == 0 {
		return nil, impact
	}
	v := collectViews(records, ordered, queried)
	if impact.Writes.State == VerdictNo {
		faults = v.unfoldOutage(faults)
	}
	for i := range faults {
		v.urgeRestart(&faults[i].Cause)
	}
	v.adviseFailover(faults, impact.Writes)
	if _, responds := v.findMember(faults[0].Cause.Host); !responds {
		adviseRemoval(faults, impact)
	}
	return AddNextCommands(faults, queried), impact
}

// adviseRemoval offers remove-node.yml for a dead member if the rest of the cluster works. It is refused otherwise.
func adviseRemoval(faults []Fault, impact runner.Impact) {
	if len(faults) != 1 || !isDead(faults[0].Cause) || impact.Writes.State != VerdictYes {
		return
	}
	if dead := &faults[0]; slices.ContainsFunc(dead.Effects, func(e runner.Event) bool {
		return e.Finding.Layer == runner.LayerEtcd || e.Finding.Layer == runner.LayerReplication
	}) {
		dead.addAdvice(advice.Say("or, if it is lost for good, ").Run("remove-node.yml", "-e", "host="+dead.Cause.Host).
			Say(", then take it out of the inventory, or this fault stays"))
	}
}

func (f *Fault) addAdvice(step advice.Text) {
	p := f.Cause.Problem()
	f.Cause = f.Cause.With(*p.Advise(step))
}

func setCure(e *runner.Event, what, detail string, cure advice.Text) {
	*e = e.With(e.Finding.Cure(what, cure).Explain("%s", detail).Problem)
}
