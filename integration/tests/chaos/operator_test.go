//go:build integration

package chaos

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/integration/internal/brokenlab"
	"github.com/pgrun/pgrun/integration/internal/harness"
)

const (
	recoveryTimeout = 5 * time.Minute
	recoveryPause   = 3 * time.Second // leaves the processor to the recovery
)

// problem is a failure of a run, or a fault of status.
type problem struct{ host, text string }

func listProblems(result harness.Result) (problems []problem) {
	for line := range strings.Lines(result.Stdout) {
		var e struct {
			harness.Event
			Failure struct{ Error, Hint string }
		}
		if json.Unmarshal([]byte(line), &e) == nil && (e.State == "failed" || e.Failure.Error != "") {
			text := strings.Join(strings.Fields(e.Why+" "+e.Failure.Error+" "+e.Failure.Hint), " ")
			problems = append(problems, problem{e.Host, text})
		}
	}
	return problems
}

func (r *round) run(args ...string) harness.Result {
	result := harness.Run(r.t, append(slices.Clone(args), "-i", r.Inventory(), "--output", "json")...)
	r.logResult(args, result)
	return result
}

func (r *round) logResult(args []string, result harness.Result) {
	r.logf("pgrun %s: exit %d after %.0f s %s", strings.Join(args, " "), result.Code, result.Took.Seconds(), result.Stderr)
	for _, p := range listProblems(result) {
		r.logf("    %s: %s", p.host, p.text)
	}
	if strings.Contains(result.Stdout+result.Stderr, "panic:") {
		r.t.Errorf("pgrun panicked:\n%s", harness.Tail(result.Stdout+result.Stderr, 4000))
	}
}

// findAdvice returns the commands of the first problem that has any.
func findAdvice(result harness.Result) []brokenlab.Step {
	for _, p := range listProblems(result) {
		if steps := brokenlab.ParseAdvice(p.text, p.host); len(steps) > 0 {
			return steps
		}
	}
	return nil
}

// repeatUntilDone does what an operator does: it repeats a command until it succeeds, and runs the commands that it
// advises. It follows only advice that is printed twice in a row, since hosts that are just back recover by themselves.
func (r *round) repeatUntilDone(isObsolete func(*round) bool, args ...string) harness.Result {
	var previous []brokenlab.Step
	for deadline := time.Now().Add(recoveryTimeout); ; pause(r.t.Context(), recoveryPause) {
		result := r.run(args...)
		if result.Code == 0 || isObsolete != nil && isObsolete(r) {
			return result
		}
		if time.Now().After(deadline) {
			r.t.Fatalf("no way out: pgrun %s still exits with %d after %s", args[0], result.Code, recoveryTimeout)
		}
		advice := findAdvice(result)
		if len(advice) == 0 && args[0] != "status" || slices.ContainsFunc(advice, isStatus) {
			advice = findAdvice(r.run("status"))
		}
		if slices.Equal(advice, previous) {
			r.followAdvice(advice)
			advice = nil
		}
		previous = advice
	}
}

func isStatus(step brokenlab.Step) bool { return strings.HasPrefix(step.Command, "pgrun status") }

func (r *round) followAdvice(steps []brokenlab.Step) {
	for _, step := range steps {
		r.advised++
		if err := step.Run(r.t, r.Cluster); err != nil {
			r.logf("the advice failed: %s", harness.Tail(err.Error(), 2000))
			return
		}
	}
}
