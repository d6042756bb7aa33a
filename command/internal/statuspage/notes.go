package statuspage

import (
	"slices"

	"github.com/pgrun/pgrun/internal/gauge"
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

// ListNotes returns the other notes.
func (c *Cluster) ListNotes() []runner.Event { return slices.DeleteFunc(slices.Clone(c.Notes), isWork) }

func isWork(e runner.Event) bool { return e.Step == gauge.Subject }
