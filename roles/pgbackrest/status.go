package pgbackrest

import (
	"context"

	"github.com/pgrun/pgrun/roles/pgbackrest/internal/status"
	"github.com/pgrun/pgrun/runner"
)

func (r *Role) status(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	return r.observed(o.View).Show(ctx, o, r.service(o.View))
}

// observed returns what the status has to know of a host.
func (r *Role) observed(v *runner.View) status.Host {
	l := layoutOf(v)
	described := func(repositories []repository) (list []status.Repository) {
		for _, p := range repositories {
			gone := func(ctx context.Context, o *runner.Observer) error { return r.refuseGone(ctx, o, p, o.Host.Name) }
			list = append(list, status.Repository{Number: p.number, Title: p.String(), RefuseGone: gone})
		}
		return list
	}
	h := status.Host{
		Served: r.answers(v), Repositories: described(r.repositories(v)), Filled: described(r.filled(v)),
		Calendars: r.Schedule.backups(), Report: r.reportPath(), Dropped: droppedFile(v), Copy: r.copyOn(v),
	}
	for _, t := range r.timers(v) {
		if t.calendar != "" {
			h.Timers = append(h.Timers, t.name)
		}
	}
	for _, kind := range kinds() {
		h.Units = append(h.Units, status.Unit{Kind: kind, Name: l.backupUnit(kind)})
	}
	if v.Host.In(group) && r.Schedule.Trial != "" {
		h.Trial = l.trial()
	}
	return h
}
