package report

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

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
	var text strings.Builder
	var clusters []string
	for _, host := range s.hosts {
		if cluster := s.clusterOf(host); !slices.Contains(clusters, cluster) {
			clusters = append(clusters, cluster)
		}
	}
	for i, cluster := range clusters {
		if i > 0 {
			text.WriteString(s.between)
		}
		text.WriteString(s.form(cluster))
	}
	if _, err := io.WriteString(s.w, text.String()); err != nil {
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
