// Package observe adds what a host sees to a service's status, for the controller to work out the impact.
package observe

import (
	"context"
	"slices"
	"sync"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/runner"
)

// AddProgress shows work in progress in the status, its JSON and the page. The reporting host is shown beside it.
func AddProgress(status *runner.Status, p gauge.Progress) {
	if p.What == "" {
		return
	}
	p = p.CountFrom(p.Done)
	status.Notes = append(status.Notes, runner.Note{Subject: gauge.Subject, Text: advice.Say(p.String()),
		Figures: p.Figures()})
}

// WithStatus returns a service's actions, whose status also has the records, notes and findings of look. look runs
// whether or not the service does, and leaves errors to the service's own status.
func WithStatus(actions []runner.Action, look func(context.Context, *runner.Observer) runner.Status) []runner.Action {
	i := slices.IndexFunc(actions, func(a runner.Action) bool { return a.Name == runner.ActionStatus })
	show := actions[i].Show
	actions[i].Show = func(ctx context.Context, o *runner.Observer) (runner.Status, error) {
		var seen runner.Status
		var group sync.WaitGroup
		group.Go(func() { seen = look(ctx, o) })
		status, err := show(ctx, o)
		group.Wait()
		status.Records = append(status.Records, seen.Records...)
		status.Notes = append(status.Notes, seen.Notes...)
		status.AddFindings(seen.Findings...)
		return status, err
	}
	return actions
}
