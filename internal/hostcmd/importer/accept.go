package importer

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

var notInAcceptedName = regexp.MustCompile(`[^\pL\pN_.]+`)

// formatAccepted returns a name as -e accept takes it, so that it needs no quotes in a shell or in a list.
func formatAccepted(name string) string {
	return strings.Trim(notInAcceptedName.ReplaceAllString(strings.ReplaceAll(name, `"`, ""), "_"), "_")
}

func (t *task) isAccepted(name string) bool { return slices.Contains(t.Accepted, formatAccepted(name)) }

// requireAccepted refuses what an import cannot carry, unless the operator has accepted it by its name. The value of a
// name is a detail, or "".
func (t *task) requireAccepted(what string, found facts, fix advice.Text) {
	open := filter(found.listNames(), func(name string) bool { return !t.isAccepted(name) })
	if len(open) == 0 {
		return
	}
	shown := lists.Map(open, func(name string) string {
		return strings.TrimSuffix(normalizeNames(name)+" ("+found[name]+")", " ()")
	})
	t.addObstacle(Obstacle{What: what + ": " + joinNames(shown), Fix: fix, Accept: lists.Join(open, ",", formatAccepted)})
}

// withoutDetails prepares names for requireAccepted.
func withoutDetails(names []string) facts {
	found := facts{}
	for _, name := range names {
		found[name] = ""
	}
	return found
}
