package control

import (
	"maps"
	"slices"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/status/diagnosis"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/runner"
)

// forwardEvent passes a worker's event to the operator. A worker could forge its host or play name, so the controller
// supplies both.
func (r *run) forwardEvent(host, play string, e runner.Event) {
	e.Host, e.Play = host, play
	e.OK, e.Check, e.Hosts, e.Failure = nil, nil, nil, sanitizeFailure(e.Failure)
	e.Number, e.Of, e.On, e.OneByOne, e.ExitCode = 0, 0, 0, false, nil
	e.Effect, e.Impact, e.Change, e.Title = false, runner.Impact{}, runner.KeyChange{}, ""
	if e.Event != runner.EventRecord {
		e.Record = runner.Record{}
	}
	if e.Cluster != "" && !r.plan.mayReportFor(host, e.Cluster) {
		e.Cluster = ""
	}
	if e.Event != runner.EventStatus {
		problem := e.Finding.Problem
		e.Finding = runner.Finding{}
		e.Finding.Problem = problem
	}
	e.Finding = sanitizeFinding(e.Finding, r.options.Verbosity > 0)
	maps.DeleteFunc(e.Figures, func(name string, _ int64) bool { return !figureName.MatchString(name) })
	maps.DeleteFunc(e.Fields, func(name, _ string) bool { return !figureName.MatchString(name) })
	maps.DeleteFunc(e.Lists, func(name string, _ []string) bool { return !figureName.MatchString(name) })
	switch e.Event {
	case runner.EventStep, runner.EventStart, runner.EventNote, runner.EventWarning, runner.EventReport, runner.EventPlan,
		runner.EventStatus, runner.EventRecord:
	default:
		return // a worker sends no others
	}
	r.noteEvent(host, e)
	r.emitEvent(e)
}

// noteEvent keeps what the recap counts, and what a status compares between hosts.
func (r *run) noteEvent(host string, e runner.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.Event == runner.EventStep {
		r.countStep(host, e)
	}
	if e.Event == runner.EventStatus && e.Step == runner.FactVersion && r.sameVersion[e.Role] {
		if r.versions[host] == nil {
			r.versions[host] = map[string]string{}
		}
		r.versions[host][e.Role] = e.Why
	}
	if ip, _ := record.Parse[observed.VirtualIP](e); ip.Held && !slices.Contains(r.ipHolders, host) {
		r.ipHolders = append(r.ipHolders, host)
	}
	if diagnosis.IsCompared(e) {
		r.compared = append(r.compared, e)
	}
}

// figureName matches valid names in runner.Values.
var figureName = regexp.MustCompile(`^[a-z0-9_]{1,40}$`)

func (r *run) countStep(host string, e runner.Event) {
	counts := r.counts[host]
	switch e.State {
	case runner.Changed:
		counts.Changed++
		r.quiet = false
	case runner.Unchanged:
		counts.Unchanged++
	case runner.Skipped:
		counts.Skipped++
	case runner.Failed:
		counts.Failed++
		kind := advice.KindFailed
		if e.Failure != nil {
			kind = e.Failure.Kind
		}
		r.kinds[kind] = true
	}
}

// faultCode matches valid codes. Those of other programs' roles are in no list.
var faultCode = regexp.MustCompile(`^[a-z0-9-]{1,60}$`)

// sanitizeFinding returns what the reporters may see of a worker's finding.
func sanitizeFinding(f runner.Finding, isVerbose bool) runner.Finding {
	f.Layer = max(f.Layer, runner.LayerProcedure)
	if f.Code != "" && !faultCode.MatchString(string(f.Code)) {
		f.Code = fault.Other
	}
	if !isVerbose {
		f.Query = ""
	}
	return f
}

// sanitizeFailure returns a normalized copy of a failure that a worker reported.
func sanitizeFailure(f *runner.Failure) *runner.Failure {
	if f == nil {
		return nil
	}
	known := *f
	// Some kinds are reserved for the controller.
	if !isWorkerKind(f.Kind) {
		known.Kind = advice.KindFailed
	}
	return &known
}

func isWorkerKind(kind advice.Kind) bool {
	return slices.Contains([]advice.Kind{advice.KindFailed, advice.KindRefused, advice.KindLocked, advice.KindInternal},
		kind)
}

func (r *run) emitEvent(e runner.Event) {
	r.reporting <- struct{}{}
	defer func() { <-r.reporting }()
	if r.operator.Report != nil && !r.muted {
		r.operator.Report(e)
	}
}

// muteEvents drops all further events. A closed connection may still deliver some after the run has ended.
func (r *run) muteEvents() {
	r.reporting <- struct{}{}
	defer func() { <-r.reporting }()
	r.muted = true
}

func (r *run) summary() Summary {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := Summary{Hosts: map[string]runner.Counts{}, Check: r.options.Check, Kinds: maps.Clone(r.kinds)}
	for host, counts := range r.counts {
		s.Hosts[host] = *counts
	}
	return s
}

// Recap returns the last event of a run.
func (s Summary) Recap() runner.Event {
	ok, check := s.OK(), s.Check
	return runner.Event{Event: runner.EventRecap, OK: &ok, Check: &check, Hosts: s.Hosts}
}
