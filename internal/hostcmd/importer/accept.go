package importer

import (
	"net/url"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
)

// risk is a reason for which an object cannot be carried as it is. It begins a value of -e accept, so that the value
// accepts the object for no other reason.
type risk string

// in limits a risk to the objects of one database.
func (r risk) in(database string) risk { return r + ":" + risk(url.QueryEscape(database)) }

// formatAccepted returns the value of -e accept for a name. It needs no quotes in a shell or in a list.
func (r risk) formatAccepted(name string) string {
	return string(r) + ":" + url.QueryEscape(normalizeNames(name))
}

func (t *task) isAccepted(r risk, name string) bool {
	return slices.Contains(t.Accepted, r.formatAccepted(name))
}

// requireAccepted refuses what an import cannot carry, unless the operator has accepted it by its name. The value of a
// name is a detail, or "".
func (t *task) requireAccepted(r risk, what string, found facts, fix advice.Text) {
	open := filter(found.listNames(), func(name string) bool { return !t.isAccepted(r, name) })
	if len(open) == 0 {
		return
	}
	shown := lists.Map(open, func(name string) string {
		return strings.TrimSuffix(normalizeNames(name)+" ("+found[name]+")", " ()")
	})
	t.addObstacle(Obstacle{What: what + ": " + joinNames(shown), Fix: fix,
		Accept: lists.Join(open, ",", r.formatAccepted)})
}

func (l *link) isAccepted(r risk, name string) bool { return l.task.isAccepted(r.in(l.database), name) }

func (l *link) requireAccepted(r risk, what string, found facts, fix advice.Text) {
	l.task.requireAccepted(r.in(l.database), what, found, fix)
}

// withoutDetails prepares names for requireAccepted.
func withoutDetails(names []string) facts {
	found := facts{}
	for _, name := range names {
		found[name] = ""
	}
	return found
}
