package statuspage

import (
	"slices"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/runner"
)

// Work is something in progress on a host.
type Work struct {
	Host, Text string
	Percent    int
	HasTotal   bool
}

// ListWork returns the work in progress.
func (c *Cluster) ListWork() (list []Work) {
	for _, e := range c.Notes {
		if isWork(e) {
			percent, hasTotal := gauge.Figures(e.Figures).Percent()
			list = append(list, Work{e.Host, e.Why, percent, hasTotal})
		}
	}
	return list
}

// ListCrashes returns the recent crashes.
func (c *Cluster) ListCrashes() []runner.Event {
	return slices.DeleteFunc(slices.Clone(c.Notes), func(e runner.Event) bool { return !isCrash(e) })
}

// ListNotes returns the other notes.
func (c *Cluster) ListNotes() []runner.Event {
	return slices.DeleteFunc(slices.Clone(c.Notes), func(e runner.Event) bool { return isWork(e) || isCrash(e) })
}

func isCrash(e runner.Event) bool { return e.Step == observed.CrashSubject }

func isWork(e runner.Event) bool { return e.Step == gauge.Subject }
