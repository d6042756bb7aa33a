package pgbackrest

import (
	"context"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/roles/internal/status/backupstatus"
	"github.com/pgrun/pgrun/runner"
)

func (r *Role) showStatus(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	return r.statusHost(o.View).Show(ctx, o, r.serviceSpec(o.View))
}

func (r *Role) showTimelines(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	return r.statusHost(o.View).Describe(ctx, o), nil
}

func (r *Role) showBackupGauge(ctx context.Context, o *runner.Observer) (gauge.Reading, error) {
	return r.statusHost(o.View).ReadBackupGauge(ctx, o), nil
}

func (r *Role) auditBackups(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	return r.statusHost(o.View).Audit(ctx, o), nil
}

// statusHost describes this host to the status package.
func (r *Role) statusHost(v *runner.View) backupstatus.Host {
	l := layoutOf(v)
	described := func(repositories []repository) (list []backupstatus.Repository) {
		for _, p := range repositories {
			gone := func(ctx context.Context, o *runner.Observer) error { return r.refuseVanished(ctx, o, o.View, p) }
			one := backupstatus.Repository{
				Number: p.number, Name: p.stableName(), Title: p.String(), Host: p.host.Name, RefuseGone: gone,
			}
			if p.host.Name != "" {
				one.Dir = r.Folder
			} else if !p.s3 {
				one.Dir = r.SharedFolder
			}
			list = append(list, one)
		}
		return list
	}
	h := backupstatus.Host{
		Served: r.runsTLSServer(v), Repositories: described(r.allRepos(v)), Filled: described(r.backupTargets(v)),
		Calendars: r.Schedule.backupCalendars(), Report: r.reportPath(), Dropped: droppedFile(v), Copy: r.copyOn(v),
		Locks: l.lockPath(), User: l.User(),
	}
	if v.Host.In(group) {
		h.TestUnit, h.TestDir = l.restoreTestName()+".service", r.restoreTestDir()
		h.StanzaDirs = []string{r.archiveDir() + "/" + v.Cluster, r.Folder + "/backup/" + v.Cluster}
	}
	for _, t := range r.backupTimers(v) {
		if t.calendar != "" {
			h.Timers = append(h.Timers, t.name)
		}
	}
	for _, kind := range backupTypes() {
		h.Units = append(h.Units, backupstatus.Unit{Kind: kind, Name: l.backupUnit(kind)})
	}
	if v.Host.In(group) && r.Schedule.Trial != "" {
		h.Trial = l.restoreTestName()
	}
	return h
}
