// Package diagnosis combines what the hosts report: it folds effects under their causes, and works out what they mean
// for clients and for a run. It contacts no host.
package diagnosis

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/runner"
)

// IsFault reports whether an event describes a fault.
func IsFault(e runner.Event) bool {
	return e.Failure != nil || e.Event == runner.EventStatus && e.State == runner.Failed
}

// NewEvent returns the event for a fault that the controller has found.
func NewEvent(host string, f runner.Finding) runner.Event {
	return runner.Event{
		Event: runner.EventStatus, State: runner.Failed, Host: host, Cause: f.Kind == runner.FaultCause, Finding: f,
	}.With(f.Problem)
}

// Order returns the faults as status events, each cause before its effects. Among equal ones, a host's report about
// itself comes first.
func Order(events []runner.Event, hosts []string) []runner.Event {
	places, down := map[string]int{}, map[string]bool{}
	for i, host := range hosts {
		places[host] = i
	}
	var faults []runner.Event
	for _, e := range events {
		if !IsFault(e) {
			continue
		}
		e = toStatusEvent(e)
		faults = append(faults, e)
		stopped := e.Finding.Kind == runner.FaultDown || e.Finding.Kind == runner.FaultNotInstalled ||
			e.Finding.Layer == runner.LayerHost
		down[e.Host] = down[e.Host] || stopped && e.Finding.Layer < runner.LayerOther
	}
	confirmDeadHosts(faults)
	faults = slices.DeleteFunc(faults, func(e runner.Event) bool {
		if isLink(e) {
			return down[e.Finding.Link.To] && !isLoss(e)
		}
		return e.Finding.Kind == runner.FaultNoConnection &&
			slices.ContainsFunc(e.Finding.Hosts, func(host string) bool { return down[host] })
	})
	slices.SortStableFunc(faults, func(a, b runner.Event) int {
		return cmp.Or(cmp.Compare(a.Finding.Layer, b.Finding.Layer), cmp.Compare(a.Finding.Kind, b.Finding.Kind),
			cmp.Compare(distanceOf(a), distanceOf(b)), cmp.Compare(places[a.Host], places[b.Host]))
	})
	return faults
}

// distanceOf is low for a report that is about the reporting host, and few others.
func distanceOf(e runner.Event) int {
	if suspectsOf(e)[0] != e.Host {
		return math.MaxInt
	}
	return len(e.Finding.Hosts)
}

// toStatusEvent turns the failure of a host that could not be queried into a fault, and gives each fault a code.
func toStatusEvent(e runner.Event) runner.Event {
	if e.Cause && e.Finding.Kind != runner.FaultCause {
		e.Finding.Layer, e.Finding.Kind = runner.LayerMachine, runner.FaultCause
	}
	if e.Failure == nil {
		e.Finding.Code = cmp.Or(e.Finding.Code, chooseDefaultCode(e.Finding))
		return e
	}
	f := runner.Finding{Code: fault.CheckFailed}
	if e.Event == runner.EventHost {
		f = runner.Finding{Code: fault.SSHFailed, Layer: runner.LayerHost, Kind: runner.FaultDown}
	}
	// The host is up then, as when sudo refuses.
	if e.Event == runner.EventHost && e.Failure.Kind == advice.KindFailed || e.Failure.Kind == advice.KindInternal {
		f.Code, f.Kind = fault.StateUnknown, runner.FaultUnknown
	}
	f.What, f.Why, f.Steps = e.Failure.What, e.Failure.Why, e.Failure.Steps
	status := NewEvent(e.Host, f)
	status.Role = e.Role
	return status
}

func chooseDefaultCode(f runner.Finding) fault.Code {
	switch {
	case f.Link.To != "":
		return fault.PortUnreachable
	case f.Kind == runner.FaultUnknown:
		return fault.StateUnknown
	}
	return fault.Other
}

// Run describes the run that a diagnosis ends. Its methods take the ordered faults of one cluster.
type Run struct {
	// Hosts are the hosts that --limit and --local allow.
	Hosts []string
	// Removed are the hosts that the run has taken out of the cluster, or has given up as lost.
	Removed []string
	// Partial is set if the run need not leave a complete cluster: it has tags, or is the user's own playbook.
	Partial bool
	// Builds is set if the run applies roles, and so may have ended before it wrote their files.
	Builds bool
	// Changed is set if the run has changed something.
	Changed bool
	// Failed is set if a step has failed.
	Failed bool
}

// Relevant returns the faults that the run reports.
func (r Run) Relevant(faults []runner.Event) []runner.Event {
	unbuilt := (r.Partial || r.Failed) && slices.ContainsFunc(faults, func(e runner.Event) bool {
		return e.Finding.Kind == runner.FaultNotInstalled && e.Finding.Layer < runner.LayerOther
	})
	relevant := slices.DeleteFunc(slices.Clone(faults), func(e runner.Event) bool { return liesWithin(e, r.Removed) })
	if !unbuilt {
		return relevant
	}
	// In a cluster that is half built, nearly everything is missing.
	return slices.DeleteFunc(relevant, func(e runner.Event) bool {
		isMissingFile := e.Finding.Kind == runner.FaultNotInstalled && e.Finding.Layer == runner.LayerMachine
		return e.Finding.Kind != runner.FaultCause && (!isMissingFile || r.Builds)
	})
}

// Breaches returns the faults that fail the run.
func (r Run) Breaches(faults []runner.Event) []runner.Event {
	if hasOpenProcedure(faults) {
		return nil
	}
	return slices.DeleteFunc(dropClientsOwn(faults), func(e runner.Event) bool {
		return !e.Finding.Broken || !liesWithin(e, r.Hosts) || r.Partial && !e.Finding.Certain
	})
}

// dropClientsOwn leaves out what an application does to itself, and the direct effects of its locks. Those neither fail
// nor delay a run, nor cut short its wait for other faults.
func dropClientsOwn(faults []runner.Event) []runner.Event {
	locks, _ := partition(faults, lockQueues().has)
	var causes table
	if len(locks) > 0 {
		causes = newTable()
	}
	return slices.DeleteFunc(slices.Clone(faults), func(e runner.Event) bool {
		f := e.Finding
		isOfClients := f.Layer == runner.LayerClients && f.Kind == runner.FaultCause || f.Code == fault.RepeatedCrashes
		return isOfClients && !f.Broken && !f.Certain && f.Settles == 0 ||
			slices.ContainsFunc(locks, func(lock runner.Event) bool { return causes.canCause(lock, e) })
	})
}

// How long a run waits for a broken promise that it has probably not caused.
const (
	graceTime   = 15 * time.Second // for a server to start, as after an interrupted run
	recheckTime = 4 * time.Second  // for a reload or a reconnect
)

// SettleTime returns how long the run waits for the faults to pass.
func (r Run) SettleTime(faults []runner.Event) time.Duration {
	if r.Failed || hasOpenProcedure(faults) {
		return 0
	}
	faults = slices.DeleteFunc(dropClientsOwn(faults), isLostCommits)
	var longest time.Duration
	explained := false // by a lasting fault that comes earlier
	for _, e := range faults {
		f := e.Finding
		switch {
		case f.Settles == 0 && (f.Broken || f.Certain) && liesWithin(e, r.Hosts):
			return longest
		case f.Settles == 0 || !liesWithin(e, r.Hosts):
			explained = explained || f.Kind != runner.FaultSymptom && f.Layer < runner.LayerOther
		default:
			longest = max(longest, r.timeToPass(f, explained, faults[0].Finding.Kind != runner.FaultSymptom))
		}
	}
	return longest
}

// timeToPass returns how long to wait for one fault. hasCause is set if any cause is known, even a passing one.
func (r Run) timeToPass(f runner.Finding, explained, hasCause bool) time.Duration {
	mayBeOurs := r.Changed && !r.Partial
	switch {
	case f.Layer == runner.LayerMonitoring && len(r.Removed) > 0: // Prometheus misses them until site.yml has run
		return 0
	case mayBeOurs && !explained:
		return f.Settles
	case !f.Broken:
		return 0
	case mayBeOurs || !hasCause && !r.Partial:
		return min(f.Settles, graceTime)
	}
	return min(f.Settles, recheckTime)
}

// hasOpenProcedure reports whether a procedure is unfinished. A run that succeeds in this state was admitted by the
// procedure, and is not expected to leave a working cluster.
func hasOpenProcedure(faults []runner.Event) bool {
	return slices.ContainsFunc(faults, func(e runner.Event) bool {
		return e.Finding.Layer == runner.LayerProcedure && !e.Finding.Broken
	})
}

// liesWithin reports whether the cause of a fault must be on one of the hosts.
func liesWithin(e runner.Event, hosts []string) bool {
	if len(e.Finding.Hosts) == 0 {
		return slices.Contains(hosts, e.Host)
	}
	return !slices.ContainsFunc(e.Finding.Hosts, func(host string) bool { return !slices.Contains(hosts, host) })
}
