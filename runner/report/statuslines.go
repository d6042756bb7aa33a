package report

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/pgrun/pgrun/runner"
)

// StatusJSON returns a reporter for a run that only looks. It writes a line for each fact and
// each fault, and nothing else.
func StatusJSON(w io.Writer) Reporter { return onlyStatus{JSON(w)} }

type onlyStatus struct{ Reporter }

func (o onlyStatus) Event(e runner.Event) {
	if e.Failure != nil { // a host that cannot be asked
		e = runner.Event{Event: runner.EventStatus, Host: e.Host, Role: e.Role, State: runner.Failed, Why: fault(e)}
	}
	if e.Event == runner.EventStatus {
		e.Play = ""
		o.Reporter.Event(e)
	}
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
