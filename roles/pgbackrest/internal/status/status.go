// Package status tells how a host's backups and archive are doing.
package status

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/pgbackrest/restore"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

// Host is the part that a host has in the backups.
type Host struct {
	Served       bool         // other hosts connect to pgBackRest here
	Repositories []Repository // of the cluster
	Filled       []Repository // those that get their backups from this host
	Calendars    []string     // the times of the backups
	Timers       []string     // that have to run
	Units        []Unit       // that take the backups
	Trial        string       // the name of its units, "" if it is not scheduled
	Report       string       // the file of the last trial
	Dropped      string       // the file that notes dropped WAL
	Copy         Copy
}

// Repository is a place for backups.
type Repository struct {
	Number int
	Title  string
	// RefuseGone is for a repository that is empty, and fails if it has been made before.
	RefuseGone func(context.Context, *runner.Observer) error
}

func (p Repository) String() string { return p.Title }

// Unit takes one kind of backup.
type Unit struct{ Kind, Name string }

type question[T any] = func(context.Context, *runner.Observer) (T, error)

// Show asks all questions at once, and lists the answers in a fixed order. They share one answer of each
// repository, which may be slow or down.
func (h Host) Show(ctx context.Context, o *runner.Observer, s service.Service) (runner.Status, error) {
	all := &asking{Observer: *o}
	all.Reader = repo.Once(o.Reader)
	defer all.Wait()
	ctx, cancel := context.WithCancel(ctx) // the status of a service that is down needs fewer answers
	defer cancel()
	well := ahead(ctx, all, func(ctx context.Context, o *runner.Observer) (bool, error) { return true, h.Well(ctx, o) })
	s.Facts, s.Left = ahead(ctx, all, h.facts), ahead(ctx, all, h.neglected)
	s.Well = func(ctx context.Context, o *runner.Observer) error {
		_, err := well(ctx, o)
		return err
	}
	parts := []struct {
		answer question[runner.Status]
		minor  bool // its faults and its error are left out after an error, from which they may follow
	}{
		{answer: ahead(ctx, all, h.service(s))},
		{answer: ahead(ctx, all, leftovers)},
		{answer: ahead(ctx, all, h.Copy.status)},
		{answer: ahead(ctx, all, h.failedTrial), minor: true},
		{answer: ahead(ctx, all, h.droppedWAL)},
		{answer: ahead(ctx, all, h.timelines), minor: true},
	}
	var status runner.Status
	var failed error
	for _, part := range parts {
		told, err := part.answer(ctx, o)
		status.Facts = append(status.Facts, told.Facts...)
		if len(told.Causes) > 0 { // any other advice could cost the only copy of the data
			return runner.Status{Facts: status.Facts, Causes: told.Causes}, nil
		}
		if failed == nil || !part.minor {
			status.Faults, failed = append(status.Faults, told.Faults...), errors.Join(failed, err)
		}
	}
	return status, failed
}

// asking is the questions of one status.
type asking struct {
	runner.Observer
	sync.WaitGroup
}

// ahead begins to ask, and returns a question that only waits for the answer.
func ahead[T any](ctx context.Context, all *asking, ask question[T]) question[T] {
	answer := sync.OnceValues(func() (T, error) { return ask(ctx, &all.Observer) })
	all.Go(func() { _, _ = answer() })
	return func(context.Context, *runner.Observer) (T, error) { return answer() }
}

// service returns the status of pgBackRest itself, which has no unit where no other host connects to it.
func (h Host) service(s service.Service) question[runner.Status] {
	if h.Served {
		actions := service.Actions(func(*runner.View) service.Service { return s })
		return actions[slices.IndexFunc(actions, func(a runner.Action) bool { return a.Name == "status" })].Show
	}
	return func(ctx context.Context, o *runner.Observer) (status runner.Status, err error) {
		version, err := apt.InstalledVersion(ctx, o, "pgbackrest")
		if err != nil {
			return status, err
		}
		if version == "" {
			return runner.Status{Faults: []string{"pgBackRest is not installed: run site.yml"}}, nil
		}
		if status.Facts, err = s.Facts(ctx, o); err != nil {
			return status, err
		}
		status.Add(runner.FactVersion, apt.Upstream(version))
		if status.Faults, err = s.Left(ctx, o); err != nil {
			return status, err
		}
		return status, s.Well(ctx, o)
	}
}

// leftovers tells what restores have left.
func leftovers(ctx context.Context, o *runner.Observer) (status runner.Status, err error) {
	if o.Host.In("postgres") {
		status.Faults, err = restore.Leftovers(ctx, o)
	}
	return status, err
}

func minute(t time.Time) string { return t.UTC().Format("2006-01-02 15:04Z") }
