package command

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
)

// checkOutage does a dry run to estimate how long clients would be unable to write. If the estimate exceeds the limit
// or the dry run fails, checkOutage reports the failure and returns false.
func (p *program) checkOutage(ctx context.Context, plan *control.Plan, summary *control.Summary, limit time.Duration,
	o control.Operator) bool {
	refused := false
	show := o.Report
	o.Report = func(e runner.Event) {
		outage := time.Duration(e.MS) * time.Millisecond
		switch {
		case e.Event == runner.EventPlan && outage > limit:
			refused = true
			what := fmt.Sprintf("%s: clients would be unable to write for about %s, but --max-outage allows %s; nothing was "+
				"changed",
				e.Why, outage.Round(100*time.Millisecond), limit)
			next := []string{"raise --max-outage",
				"or apply the changes now with --no-restart and restart later (pgrun restart.yml)"}
			f := &runner.Failure{Kind: runner.KindRefused, Error: what, Hint: strings.Join(next, ", "), What: what, Next: next}
			show(runner.Event{Event: runner.EventHost, Host: e.Host, Play: e.Play, State: runner.Failed, Failure: f})
		case e.State == runner.Failed, e.Event == runner.EventHost:
			show(e)
		}
	}
	*summary = control.Run(ctx, plan.Preview(), o)
	summary.Check = false
	for host, counts := range summary.Hosts {
		counts.Changed = 0 // nothing was changed yet
		summary.Hosts[host] = counts
	}
	if refused {
		summary.Kinds[runner.KindRefused] = true
	}
	return summary.OK()
}
