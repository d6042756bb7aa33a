package diagnosis

import (
	"cmp"
	"slices"

	"github.com/pgrun/pgrun/runner"
)

// Fault is one cause, with all that follows from it.
type Fault struct {
	Cause runner.Event
	// Repeats are the same report from other hosts.
	Repeats []runner.Event
	// Effects have no advice, where the role has set it apart: it might lead to a host that is down.
	Effects []runner.Event

	cutOff []string // hosts that do not speak for the cluster
}

// Hosts returns the hosts that report the cause.
func (f Fault) Hosts() []string {
	hosts := []string{f.Cause.Host}
	for _, e := range f.Repeats {
		if !slices.Contains(hosts, e.Host) {
			hosts = append(hosts, e.Host)
		}
	}
	return hosts
}

// Fold groups the ordered faults of one cluster by their causes. queried lists the hosts that pgrun has tried to reach.
func Fold(ordered []runner.Event, queried []string) []Fault {
	network, rest := foldLinks(ordered, queried)
	var faults []Fault
	for _, e := range rest {
		if e.Finding.Layer >= runner.LayerNetwork {
			faults, network = append(faults, network...), nil
		}
		faults = place(faults, e)
	}
	return append(faults, network...)
}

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

// place adds an event to the fault that explains it, or else as a new fault.
func place(faults []Fault, e runner.Event) []Fault {
	isRepeated := func(f Fault) bool { return f.Cause.Role == e.Role && f.Cause.Why == e.Why }
	if i := slices.IndexFunc(faults, isRepeated); i >= 0 {
		faults[i].Repeats = append(faults[i].Repeats, e)
		return faults
	}
	i := slices.IndexFunc(faults, func(f Fault) bool { return f.explains(e) })
	if i < 0 {
		return append(faults, Fault{Cause: e})
	}
	faults[i].addEffect(e)
	return faults
}

func (f *Fault) addEffect(e runner.Event) {
	e.Why = cmp.Or(e.Finding.What, e.Why)
	f.Effects = append(f.Effects, e)
}

func (f Fault) explains(e runner.Event) bool {
	if e.Finding.Layer > runner.LayerNetwork && slices.Contains(f.cutOff, e.Host) {
		return true
	}
	if e.Finding.Layer == runner.LayerMonitoring {
		return canCauseMonitoring(f.Cause, e)
	}
	leadsTo := func(known runner.Event) bool { return canCause(known, e) }
	return leadsTo(f.Cause) || slices.ContainsFunc(f.Repeats, leadsTo) || slices.ContainsFunc(f.Effects, leadsTo)
}

// canCauseMonitoring is canCause for an alert, which does not say which fault it repeats, or for an exporter, which
// stops with its service.
func canCauseMonitoring(cause, e runner.Event) bool {
	c := cause.Finding
	if e.Finding.Kind != runner.FaultSymptom {
		return cause.Host == e.Host && c.Layer < runner.LayerOther && c.Kind != runner.FaultSymptom
	}
	isExporter := c.Layer == runner.LayerMonitoring && c.Kind == runner.FaultDown
	return isExporter || c.Layer < runner.LayerOther && !isOnlySSH(cause)
}

// canCause reports whether e may follow from a fault that comes before it.
func canCause(cause, e runner.Event) bool {
	c, f := cause.Finding, e.Finding
	switch {
	case f.Layer == runner.LayerHost:
		return false
	case f.Kind == runner.FaultUnknown:
		return canCauseUnknown(cause, e)
	case c.Layer == runner.LayerProcedure:
		return canFollowProcedure(f)
	case cause.Host == e.Host && canCauseOnHost(cause, e):
		return true
	case !sharesHost(cause, e):
		return false
	case isOnlySSH(cause):
		return len(suspectsOf(e)) == 1
	case f.Certain && c.Layer != f.Layer: // it needs a cure of its own
		return false
	case f.Kind == runner.FaultSymptom:
		return canCauseSymptom(cause, e)
	case c.Layer == f.Layer: // two hosts see the same from their sides
		return cause.Role == e.Role && cause.Host != e.Host
	}
	// A cause that a host suspects elsewhere is only as deep as that host can see.
	return len(f.Hosts) > 0 && c.Layer <= runner.LayerNetwork
}

// canCauseUnknown is canCause for a state that was not read. One missing right or file keeps many roles from reading.
func canCauseUnknown(cause, e runner.Event) bool {
	c := cause.Finding
	return cause.Host == e.Host && (c.Kind == runner.FaultUnknown || c.Layer <= runner.LayerMachine)
}

// canFollowProcedure reports whether an unfinished procedure explains a fault. It has stopped services, but a cause may
// be why it did not finish.
func canFollowProcedure(f runner.Finding) bool {
	if f.Layer == runner.LayerProcedure {
		return !f.Broken // as two primaries are
	}
	return f.Layer > runner.LayerMachine && f.Layer < runner.LayerOther && f.Kind != runner.FaultCause
}

// canCauseOnHost is canCause for two faults that one host reports.
func canCauseOnHost(cause, e runner.Event) bool {
	c, f := cause.Finding, e.Finding
	if c.Kind == runner.FaultSymptom || c.Layer >= runner.LayerOther || c.Kind == runner.FaultNoConnection {
		return false
	}
	if cause.Role != e.Role {
		isOfMachine := c.Layer == runner.LayerMachine && c.Kind == runner.FaultCause
		return isOfMachine && f.Layer > runner.LayerMachine && f.Layer < runner.LayerOther
	}
	if c.Layer == f.Layer && f.Kind == runner.FaultCause { // a server fails to start for one reason at a time
		return c.Layer == runner.LayerDatabase
	}
	if c.Layer <= runner.LayerDatabase { // it also keeps the role from querying its service
		return true
	}
	return c.Layer == f.Layer
}

// canCauseSymptom is canCause for a symptom whose suspects include a host of the cause.
func canCauseSymptom(cause, e runner.Event) bool {
	c, f := cause.Finding, e.Finding
	switch {
	case c.Layer >= runner.LayerOther, isOfAnotherStream(cause, e):
		return false
	case f.Layer == runner.LayerOther: // the role has not said what it depends on
		return len(f.Hosts) > 0 && c.Layer <= runner.LayerDatabase && c.Layer != runner.LayerEtcd
	case c.Layer == f.Layer && c.Kind == runner.FaultSymptom: // without suspects, a fault is the host's own
		return len(f.Hosts) > 0 && (c.Broken || cause.Role == e.Role)
	case c.Layer == f.Layer:
		return true
	case c.Layer <= runner.LayerNetwork:
		return true
	case c.Layer <= runner.LayerDatabase: // one member of etcd may be missing without any effect
		return c.Broken
	}
	return f.Layer == runner.LayerClients && c.Stops&runner.Writes != 0
}

// isOfAnotherStream reports whether e needs a cure of its own, although it shares a WAL sender with a replica's fault.
// That is so for the sender's own stream, and for a broken stream beside one that only lags. Such faults name the
// receiver first.
func isOfAnotherStream(cause, e runner.Event) bool {
	c, f := cause.Finding, e.Finding
	isOfReplica := c.Layer == runner.LayerReplication && c.Stops&runner.Writes == 0 // unlike a missing leader
	if !isOfReplica || f.Layer != c.Layer || slices.Contains(suspectsOf(e), suspectsOf(cause)[0]) {
		return false
	}
	isOfSender := suspectsOf(e)[0] == e.Host && slices.Contains(c.Hosts, e.Host)
	return isOfSender || c.Kind == runner.FaultSymptom && !c.Broken && f.Broken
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

func sharesHost(a, b runner.Event) bool {
	return slices.ContainsFunc(suspectsOf(a), func(host string) bool { return slices.Contains(suspectsOf(b), host) })
}

// AdviseRemoval offers remove-node.yml for a dead member if the rest of the cluster works. It is refused otherwise.
func AdviseRemoval(faults []Fault, impact runner.Impact) {
	if len(faults) != 1 || !isDead(faults[0].Cause) || impact.Writes.State != runner.VerdictYes {
		return
	}
	if dead := &faults[0].Cause; slices.ContainsFunc(faults[0].Effects, func(e runner.Event) bool {
		return e.Finding.Layer == runner.LayerEtcd || e.Finding.Layer == runner.LayerReplication
	}) {
		dead.Why += "; or, if it is lost for good, run `pgrun remove-node.yml -e host=" + dead.Host + "`"
	}
}
