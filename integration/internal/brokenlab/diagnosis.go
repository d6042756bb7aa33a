//go:build integration

package brokenlab

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

const (
	diagnosisBudget = 30 * time.Second
	silenceTimeout  = 90 * time.Second // for a run that has changed nothing
	repairTimeout   = 4 * time.Minute
)

// timedEvent is an event with the time since its run began.
type timedEvent struct {
	harness.Event
	Failure struct{ Error, Hint, Output string }
	Effect  bool
	Impact  *reportedImpact
	after   time.Duration
}

// eventLog decodes the events of a run as they are printed.
type eventLog struct {
	begun      time.Time
	pending    []byte
	problems   []timedEvent // failures and warnings
	impact     reportedImpact
	hasChanged atomic.Bool
}

func (l *eventLog) Write(data []byte) (int, error) {
	lines := bytes.Split(append(l.pending, data...), []byte("\n"))
	l.pending = lines[len(lines)-1]
	for _, line := range lines[:len(lines)-1] {
		e := timedEvent{after: time.Since(l.begun)}
		if err := json.Unmarshal(line, &e); err != nil {
			return 0, fmt.Errorf("decoding %q: %w", line, err)
		}
		if e.State == "changed" {
			l.hasChanged.Store(true)
		}
		if e.Impact != nil {
			l.impact = *e.Impact
		}
		if e.isFailure() || (e.Event.Event == "warning" && !harness.LabWarnings.MatchString(e.Why)) {
			e.Why = strings.TrimSpace(strings.Join([]string{e.Why, e.Failure.Error, e.Failure.Hint, e.Failure.Output}, " "))
			l.problems = append(l.problems, e)
		}
	}
	return len(data), nil
}

func formatEvent(e harness.Event) string { return e.Host + " " + e.Role + ": " + e.Why }

// observation is a finished run.
type observation struct {
	harness.Result
	problems []timedEvent // failures and warnings
	impact   reportedImpact
}

// listCauses returns the faults that are not folded under another.
func (o observation) listCauses() []timedEvent {
	return slices.DeleteFunc(slices.Clone(o.problems), func(e timedEvent) bool { return !e.isFailure() || e.Effect })
}

// observe runs pgrun, and logs and returns what it reports.
func (s *scene) observe(command string) observation {
	ctx, kill := context.WithTimeout(s.t.Context(), repairTimeout)
	defer kill()
	log := &eventLog{begun: time.Now()}
	timer := time.AfterFunc(silenceTimeout, func() {
		if !log.hasChanged.Load() && !s.mayWaitOut {
			kill()
		}
	})
	defer timer.Stop()
	p := harness.Prepare(ctx, s.t, command, "-i", s.Inventory(), "--output", "json")
	p.Cmd.Stdout = io.MultiWriter(p.Cmd.Stdout, log)
	result := p.Start(s.t).Wait(s.t)
	s.t.Logf("%s: exit %d after %.1f s, changed %q %s", command, result.Code, result.Took.Seconds(), result.Changes(),
		result.Stderr)
	for _, e := range log.problems {
		kind := e.Event.Event
		if e.Effect {
			kind = "effect"
		}
		s.t.Logf("  %.1f s, %s [%s]: %s", e.after.Seconds(), kind, e.Code, formatEvent(e.Event))
	}
	if command == "status" {
		s.t.Logf("  impact: %+v", log.impact)
		if s.deadHost != nil {
			harness.LogIfSlow(s.t, "status with a dead host", result.Took, deadHostBudget)
		}
	}
	return observation{result, log.problems, log.impact}
}

func (e timedEvent) isFailure() bool { return e.State == "failed" }

func (e timedEvent) isDiagnosis() bool { return e.Event.Event == "status" || e.Step == "diagnosis" }

// checkStatus checks the impact, and returns the faults of status in the order of listExpected. It must show no other.
func (r Row) checkStatus(s *scene) []harness.Event {
	began := time.Now()
	status := s.observe("status")
	advisesToWait := func(e timedEvent) bool { return strings.Contains(e.Why, "no persistent failure: wait") }
	for slices.ContainsFunc(status.problems, advisesToWait) && !r.isCause(s, status.problems[0].Event) &&
		time.Since(began) < diagnosisBudget {
		status = s.observe("status")
	}
	harness.LogIfSlow(s.t, "status names the cause", time.Since(began), diagnosisBudget)
	s.checkImpact(r.impact, status.impact)
	causes := status.listCauses()
	if status.Code != harness.ExitRefused || len(causes) == 0 {
		s.t.Fatalf("status exited with %d, want %d and a fault", status.Code, harness.ExitRefused)
	}
	s.checkFaults(status, len(r.listExpected()), r.never)
	var faults []harness.Event
	for _, want := range r.listExpected() {
		i := slices.IndexFunc(causes, func(e timedEvent) bool {
			return want.isCause(s, e.Event) && (want.code == "" || e.Code == want.code)
		})
		if i < 0 {
			s.t.Fatalf("no fault of status matches %q and the code %q", want.facts, want.code)
		}
		faults = append(faults, causes[i].Event)
		causes = slices.Delete(causes, i, i+1)
	}
	return faults
}

// checkFaults checks the number of faults that status shows, that each has a code, and that no advice is a dead end.
func (s *scene) checkFaults(status observation, want int, never string) {
	causes := status.listCauses()
	if len(causes) != want {
		s.t.Errorf("status shows %d faults, want %d", len(causes), want)
	}
	for _, e := range causes {
		if isMatch("fix the cause", e.Why) {
			s.t.Errorf("a fault says to fix the cause: %s", e.Why)
		}
		if len(e.Commands) == 0 && !isMatch("`sudo [^`]+`", e.Why) { // JSON lists no command that is for several hosts
			s.t.Errorf("a fault has no next command: %s", e.Why)
		}
		if unlisted := findUnlisted(e.Event); len(unlisted) > 0 {
			s.t.Errorf("%v is not among a fault's commands: %s", unlisted, e.Why)
		}
		if s.deadHost != nil && slices.Contains(listAdvisedHosts(e.Why, e.Host), s.deadHost.Name) {
			s.t.Errorf("a fault advises a command on %s, which is down: %s", s.deadHost.Name, e.Why)
		}
	}
	for _, e := range status.problems {
		if e.isFailure() && e.Code == "" {
			s.t.Errorf("a fault has no code: %s", formatEvent(e.Event))
		}
		if never != "" && isMatch(never, e.Why) {
			s.t.Errorf("a fault matches %q: %s", never, e.Why)
		}
	}
}

// checkSite checks that site.yml names the row's cause first, unless it repairs the fault.
func (r Row) checkSite(s *scene) (repaired bool) {
	result := s.observe("site.yml")
	if result.Code == 0 && len(result.Changes()) > 0 {
		if status := s.observe("status"); status.Code == 0 {
			s.t.Logf("measured: site.yml repaired the fault in %.1f s", result.Took.Seconds())
			return true
		}
	}
	if result.Code < 0 {
		s.t.Error("site.yml did not end, and was killed")
	}
	if r.failsRun && result.Code == 0 {
		s.t.Error("site.yml exited with 0 although a promise of the inventory is broken")
	}
	if r.onlyWarns {
		r.checkWarnings(s, result)
	}
	for _, e := range selectFirstCauses(result.problems) {
		if slices.ContainsFunc(r.listExpected(), func(want Row) bool { return want.isCause(s, e.Event) }) {
			s.t.Logf("measured: site.yml named the cause after %.1f s", e.after.Seconds())
			harness.LogIfSlow(s.t, "site.yml names the cause", e.after, diagnosisBudget)
			return false
		}
	}
	s.t.Errorf("the first cause of site.yml does not match %q", r.facts)
	return false
}

// checkWarnings checks that a run has succeeded, and says what it has left out.
func (r Row) checkWarnings(s *scene, result observation) {
	if result.Code != 0 || slices.ContainsFunc(result.problems, timedEvent.isFailure) {
		s.t.Errorf("site.yml exited with %d, want 0 and only warnings", result.Code)
	}
	isNamed := func(e timedEvent) bool { return strings.HasPrefix(e.Why, "not checked: "+r.unchecked) }
	if r.unchecked != "" && !slices.ContainsFunc(result.problems, isNamed) {
		s.t.Errorf("site.yml does not warn that it has not checked %q", r.unchecked)
	}
}

// selectFirstCauses returns the first fault of a run's diagnosis. Earlier releases print no diagnosis: for them it
// returns the first failure and all warnings.
func selectFirstCauses(problems []timedEvent) []timedEvent {
	if i := slices.IndexFunc(problems, timedEvent.isDiagnosis); i >= 0 {
		return problems[i : i+1]
	}
	causes := slices.DeleteFunc(slices.Clone(problems), timedEvent.isFailure)
	if i := slices.IndexFunc(problems, timedEvent.isFailure); i >= 0 {
		causes = append(causes, problems[i])
	}
	return causes
}

// findUnlisted returns the commands of pgrun that a fault advises only in words, so that they lack the run's flags.
func findUnlisted(e harness.Event) []Step {
	return slices.DeleteFunc(ParseAdvice(e.Why, e.Host), func(step Step) bool {
		return !strings.HasPrefix(step.Command, "pgrun ") ||
			slices.Contains(e.Commands, harness.Command{Command: step.Command})
	})
}
