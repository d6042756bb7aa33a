package report

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/runner"
)

// Status returns a reporter for a run that only looks. When it ends, it writes for each
// cluster what is not well, and then a table for each role. clusterOf returns the name
// of a host's cluster, and hosts are in the order of the tables. columns returns the
// width of the terminal; nil is no terminal.
func Status(w io.Writer, o Options, columns func() int, hosts []string, clusterOf func(host string) string) Reporter {
	o.columns = columns
	s := newStatusView(w, o, hosts, clusterOf)
	s.form, s.between = s.cluster, "\n"
	return s
}

func newStatusView(w io.Writer, o Options, hosts []string, clusterOf func(host string) string) *statusView {
	return &statusView{view: newView(o), w: w, hosts: hosts, clusterOf: clusterOf}
}

type statusView struct {
	mu        sync.Mutex
	view      *view
	w         io.Writer
	hosts     []string
	clusterOf func(host string) string
	facts     []runner.Event
	causes    []runner.Event // of faults
	faults    []runner.Event
	notes     []runner.Event
	form      func(cluster string) string
	between   string // two clusters
}

// Faulty reports whether an event says that something is not well.
func Faulty(e runner.Event) bool {
	return e.Failure != nil || e.Event == runner.EventStatus && e.State == runner.Failed
}

func (s *statusView) Event(e runner.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e = Clean(e)
	switch {
	case Faulty(e) && (e.Cause || e.Event == runner.EventHost): // others miss a host that cannot be reached
		s.causes = append(s.causes, e)
	case Faulty(e):
		s.faults = append(s.faults, e)
	case e.Event == runner.EventStatus:
		s.facts = append(s.facts, e)
	case e.Event == runner.EventNote && e.Step != "": // of a role's status, and not of the run
		s.notes = append(s.notes, e)
	}
}

func (s *statusView) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var clusters, texts []string
	for _, host := range s.hosts {
		if cluster := s.clusterOf(host); !slices.Contains(clusters, cluster) {
			clusters, texts = append(clusters, cluster), append(texts, s.form(cluster))
		}
	}
	if _, err := io.WriteString(s.w, strings.Join(texts, s.between)); err != nil {
		return fmt.Errorf("write the status: %w", err)
	}
	return nil
}

// about returns the cluster of which an event tells.
func (s *statusView) about(e runner.Event) string { return cmp.Or(e.Cluster, s.clusterOf(e.Host)) }

func (s *statusView) cluster(name string) string {
	in := func(e runner.Event) bool { return s.about(e) == name }
	text := s.view.paint(bold, line(name)) + ": "
	if faults := s.remarks(in); faults != "" {
		text += s.view.paint(red, "not well") + "\n" + faults
	} else {
		text += s.view.paint(green, "well") + "\n"
	}
	var roles []string
	for _, fact := range s.inOrder(s.facts) {
		if in(fact) && !slices.Contains(roles, fact.Role) {
			roles = append(roles, fact.Role)
		}
	}
	slices.SortStableFunc(roles, func(a, b string) int { return slices.Index(s.view.Last, a) - slices.Index(s.view.Last, b) })
	for _, role := range roles {
		text += "\n" + s.table(role, func(e runner.Event) bool { return in(e) && e.Role == role })
	}
	return text + s.noted(name)
}

// table has a row for each host and a column for each fact.
func (s *statusView) table(role string, in func(runner.Event) bool) string {
	rows := [][]string{{role}}
	for _, host := range s.hosts {
		row := []string{line(host)}
		for _, e := range s.facts {
			if !in(e) || e.Host != row[0] {
				continue
			}
			at := slices.Index(rows[0], e.Step)
			if at < 0 {
				at = len(rows[0])
				rows[0] = append(rows[0], e.Step)
			}
			row = append(row, make([]string, max(0, at+1-len(row)))...)
			row[at] = e.Why
		}
		if len(row) > 1 {
			rows = append(rows, row)
		}
	}
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], width(cell))
		}
	}
	var out strings.Builder
	for i, row := range rows {
		var text string
		for j, cell := range row {
			text += "  " + pad(cell, widths[j])
		}
		if text = strings.TrimRight(text, " "); i == 0 {
			text = s.view.paint(dim, text)
		}
		out.WriteString(text + "\n")
	}
	return out.String()
}

// faultsOf returns the faults, each once with all hosts that say it. Causes come first.
func (s *statusView) faultsOf(in func(runner.Event) bool) []remark {
	var list []remark
	known := map[string]int{}
	for _, e := range slices.Concat(s.inOrder(s.causes), s.inOrder(s.faults)) {
		if !in(e) {
			continue
		}
		text := fault(e)
		if prefix := e.Role + ": "; e.Role != "" && !strings.HasPrefix(text, prefix) { // a refusal has it
			text = prefix + text
		}
		i, ok := known[text]
		if !ok {
			i, list = len(list), append(list, remark{text: text})
			known[text] = i
		}
		list[i].hosts = append(list[i].hosts, e.Host)
	}
	return list
}

// inOrder sorts events by their hosts, which answer in any order.
func (s *statusView) inOrder(events []runner.Event) []runner.Event {
	places := map[string]int{}
	for i, host := range s.hosts {
		places[line(host)] = i
	}
	byHost := func(a, b runner.Event) int { return cmp.Compare(places[a.Host], places[b.Host]) }
	return slices.SortedStableFunc(slices.Values(events), byHost)
}

// remarks are the faults as lines.
func (s *statusView) remarks(in func(runner.Event) bool) string {
	list := s.faultsOf(in)
	var out string
	for _, f := range list {
		s.view.align(names(f.hosts))
	}
	for _, f := range list {
		out += s.view.remarkLine(red, names(f.hosts), f.text, s.view.indent)
	}
	return out
}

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
	if e.Failure == nil {
		return e.Why
	}
	return strings.TrimSuffix(e.Failure.Error+": "+e.Failure.Hint, ": ")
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
