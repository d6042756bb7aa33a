package report

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/runner"
)

// StatusJSON returns a reporter like Status for programs. For each cluster it writes a line that
// says whether all is well, then a line for each fault, then one for each fact and note.
func StatusJSON(w io.Writer, hosts []string, clusterOf func(host string) string) Reporter {
	s := newStatusView(w, Options{}, hosts, clusterOf)
	s.form = func(cluster string) string {
		events := slices.Concat(s.inOrder(s.causes), s.inOrder(s.faults), s.inOrder(s.facts), s.notesOf(cluster))
		events = slices.DeleteFunc(events, func(e runner.Event) bool { return s.about(e) != cluster })
		well := !slices.ContainsFunc(events, Faulty)
		var text strings.Builder
		out := JSON(&text) // which cannot fail
		for _, e := range append([]runner.Event{{Event: runner.EventCluster, OK: &well}}, events...) {
			if e.Failure != nil { // a host that cannot be asked
				e = runner.Event{Event: runner.EventStatus, Host: e.Host, Role: e.Role, State: runner.Failed, Why: fault(e)}
			}
			e.Play, e.Cluster = "", cluster
			out.Event(e)
		}
		return text.String()
	}
	return s
}

// fault returns what is not well, and what to do.
func fault(e runner.Event) string {
	switch {
	case e.Failure == nil:
		return e.Why
	case e.Failure.Hint == "":
		return e.Failure.Error
	}
	return e.Failure.Error + ": " + e.Failure.Hint
}

// StatusLines returns a reporter like Status for logs. It writes the time and a line for each
// cluster that is well, and one for each fault.
func StatusLines(w io.Writer, o Options, hosts []string, clusterOf func(host string) string) Reporter {
	s := newStatusView(w, o, hosts, clusterOf)
	s.form = func(cluster string) string {
		prefix := s.view.Now().Format(time.TimeOnly) + "  " + line(cluster) + ": "
		var text strings.Builder
		for _, f := range s.faultsOf(func(e runner.Event) bool { return s.about(e) == cluster }) {
			fmt.Fprintf(&text, "%snot well: %s: %s\n", prefix, names(f.hosts), line(f.text))
		}
		if text.Len() == 0 {
			return prefix + "well\n"
		}
		return text.String()
	}
	return s
}
