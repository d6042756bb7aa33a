package control

import (
	"context"
	"path/filepath"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

// runWithinLimit holds the plan of a dry run against --max-outage, and starts the real run only if it passes.
func runWithinLimit(ctx context.Context, plan *Plan, operator Operator) Summary {
	if operator.Report == nil {
		operator.Report = func(runner.Event) {}
	}
	if plan.options.Check {
		return checkOutages(ctx, plan, operator)
	}
	quiet := operator
	quiet.Report = reportFailuresOnly(operator.Report)
	summary := checkOutages(ctx, plan.Preview(), quiet)
	if summary.OK() {
		return runOnce(ctx, plan, operator)
	}
	summary.Check = false
	for host, counts := range summary.Hosts {
		counts.Changed = 0 // nothing was changed yet
		summary.Hosts[host] = counts
	}
	return summary
}

// reportFailuresOnly filters the events of a dry run. The changed keys are shown only before a failure, since the real
// run shows them otherwise.
func reportFailuresOnly(report func(runner.Event)) func(runner.Event) {
	var changes []runner.Event
	return func(e runner.Event) {
		switch {
		case e.Event == runner.EventChange:
			changes = append(changes, e)
		case e.State == runner.Failed:
			for _, change := range changes {
				report(change)
			}
			changes = nil
			report(e)
		case e.Event == runner.EventHost:
			report(e)
		}
	}
}

// checkOutages runs a plan that is in check mode, and refuses its longest outage if that exceeds the limit.
func checkOutages(ctx context.Context, plan *Plan, operator Operator) Summary {
	var longest runner.Event
	report := operator.Report
	operator.Report = func(e runner.Event) {
		if e.Event == runner.EventPlan && outageOf(e) > outageOf(longest) {
			longest = e
		}
		report(e)
	}
	summary := runOnce(ctx, plan, operator)
	refusal := plan.options.MaxOutage.RefuseExcess(filepath.Base(plan.options.Playbook.Path), outageOf(longest))
	if refusal == nil || outageOf(longest) == 0 {
		return summary
	}
	refusal = refusal.Because("nothing was changed. %s", describeCause(longest))
	action, _ := findAction(plan.options.Registry, playbooks.RoleEntry{Role: longest.Role, Action: longest.Action})
	if action.Restarts && len(plan.applies) > 0 {
		refusal = refusal.Next("or apply the changes now with --no-restart, and later run `pgrun restart.yml`")
	}
	report(runner.Event{
		Event: runner.EventHost, Host: longest.Host, Play: longest.Play, State: runner.Failed,
		Failure: failureOf(refusal),
	})
	counts := summary.Hosts[longest.Host]
	counts.Failed++
	summary.Hosts[longest.Host], summary.Kinds[advice.KindRefused] = counts, true
	return summary
}

// describeCause names the key or quotes the line of the plan that causes an outage. A key's cost belongs to no host.
func describeCause(plan runner.Event) string {
	if plan.Action == "" && strings.HasPrefix(plan.Why, costPrefix) {
		return "The outage comes from " + plan.Why
	}
	return "The outage comes from this step on " + plan.Host + `: "` + plan.Why + `"`
}

func outageOf(plan runner.Event) time.Duration {
	if plan.Endless {
		return runner.EndlessOutage
	}
	return time.Duration(plan.MS) * time.Millisecond
}
