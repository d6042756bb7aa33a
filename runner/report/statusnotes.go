package report

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/runner"
)

// notesOf returns the notes on a cluster, each once, whichever hosts tell it.
func (s *statusView) notesOf(cluster string) []runner.Event {
	var list []runner.Event
	for _, e := range s.inOrder(s.notes) {
		same := func(other runner.Event) bool { return other.Why == e.Why }
		if s.about(e) == cluster && !slices.ContainsFunc(list, same) {
			list = append(list, e)
		}
	}
	return list
}

// noted are those notes as a paragraph.
func (s *statusView) noted(cluster string) string {
	var text string
	for _, e := range s.notesOf(cluster) {
		text += "  " + strings.Join(wrap(e.Why, s.view.room(4)), "\n    ") + "\n"
	}
	if text == "" {
		return ""
	}
	return "\n" + text
}
