package report

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/status/details"
	"github.com/pgrun/pgrun/internal/status/diagnosis"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/runner"
)

// Status returns a reporter for a read-only run. On Close it prints each cluster's health, impact and faults, then a
// table for each role. clusterOf returns a host's cluster, and hosts sets the order of the rows. columns returns the
// terminal width; it is nil without a terminal.
func Status(w io.Writer, o Options, columns func() int, hosts []string, clusterOf func(host string) string) Reporter {
	o.columns = columns
	s := newStatusView(w, o, hosts, clusterOf)
	s.format, s.separator = s.formatCluster, "\n"
	return s
}

func newStatusView(w io.Writer, o Options, hosts []string, clusterOf func(host string) string) *statusView {
	return &statusView{view: newView(o), w: w, hosts: hosts, clusterOf: clusterOf, render: Clean}
}

type statusView struct {
	mu        sync.Mutex
	view      *view
	w         io.Writer
	hosts     []string
	clusterOf func(host string) string
	facts     []runner.Event
	faults    []runner.Event
	notes     []runner.Event
	records   []runner.Event
	format    func(cluster string) string
	render    func(runner.Event) runner.Event
	separator string // printed between two clusters
}

// RenderWith sets the function that completes advice. Faults pass it once they are folded.
func (s *statusView) RenderWith(render func(runner.Event) runner.Event) {
	s.render = func(e runner.Event) runner.Event { return Clean(render(e)) }
}

// Faulty reports whether an event describes a fault.
func Faulty(e runner.Event) bool { return diagnosis.IsFault(e) }

func (s *statusView) Event(e runner.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e = Clean(e)
	switch {
	case Faulty(e):
		s.faults = append(s.faults, e)
	case e.Event == runner.EventRecord:
		s.records = append(s.records, e)
	case e.Event == runner.EventStatus:
		s.facts = append(s.facts, s.render(e))
	case e.Event == runner.EventNote && e.Step != "": // a note from a role's status, not from the run
		s.notes = append(s.notes, s.render(e))
	}
}

func (s *statusView) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var clusters, texts []string
	for _, host := range s.hosts {
		if cluster := s.clusterOf(host); !slices.Contains(clusters, cluster) {
			clusters, texts = append(clusters, cluster), append(texts, s.format(cluster))
		}
	}
	if _, err := io.WriteString(s.w, strings.Join(texts, s.separator)); err != nil {
		return fmt.Errorf("cannot write the status: %w", err)
	}
	return nil
}

// clusterFor returns the cluster that an event is about.
func (s *statusView) clusterFor(e runner.Event) string { return cmp.Or(e.Cluster, s.clusterOf(e.Host)) }

const (
	stateStopped = "stopped"
	stateUnknown = "unknown"
)

// faultyState returns the word for a cluster with faults. It is "stopped" if all hosts that respond have stopped: the
// others may be powered off. It is "unknown" if nothing is wrong but that pgrun could not read something.
func (s *statusView) faultyState(cluster string) string {
	faults := slices.DeleteFunc(slices.Clone(s.faults), func(e runner.Event) bool { return s.clusterFor(e) != cluster })
	if len(faults) > 0 && len(slices.DeleteFunc(faults, diagnosis.IsUnknown)) == 0 {
		return stateUnknown
	}
	state := "unhealthy"
	for _, e := range slices.Concat(s.faults, s.facts) {
		switch {
		case s.clusterOf(e.Host) != cluster || e.Event == runner.EventHost:
		case e.Finding.Stopped:
			state = stateStopped
		default:
			return "unhealthy"
		}
	}
	return state
}

func (s *statusView) formatCluster(name string) string {
	in := func(e runner.Event) bool { return s.clusterFor(e) == name }
	text := s.view.colorize(bold, cleanLine(name)) + ": "
	if faults, impact := s.diagnose(name); len(faults) > 0 {
		text += s.view.colorize(red, s.faultyState(name)) + "\n"
		if lines := s.formatImpact(impact, false) + s.formatCrashes(name); lines != "" {
			text += lines + "\n"
		}
		text += s.formatFaults(faults)
	} else {
		text += s.view.colorize(green, "healthy") + "\n" + s.formatImpact(impact, true) + s.formatCrashes(name)
	}
	text += s.formatWork(name)
	uniform := s.listUniform(name)
	isShown := func(e runner.Event) bool { return in(e) && !uniform[e.Step] }
	var roles []string
	for _, fact := range s.inOrder(s.facts) {
		if isShown(fact) && !slices.Contains(roles, fact.Role) {
			roles = append(roles, fact.Role)
		}
	}
	slices.SortStableFunc(roles, func(a, b string) int { return s.rankTable(a) - s.rankTable(b) })
	for _, role := range roles {
		text += "\n" + s.formatTable(role, func(e runner.Event) bool { return isShown(e) && e.Role == role })
	}
	return text + s.formatStatements(name) + s.formatNotes(name)
}

// listUniform returns the facts that matter only while hosts differ in them, and in which a cluster's do not.
func (s *statusView) listUniform(cluster string) map[string]bool {
	first, uniform := map[string]string{}, map[string]bool{}
	for _, e := range s.facts {
		if !details.IsShownIfMixed(e.Step) || s.clusterFor(e) != cluster {
			continue
		}
		if value, isKnown := first[e.Step]; !isKnown {
			first[e.Step], uniform[e.Step] = e.Why, true
		} else if value != e.Why {
			uniform[e.Step] = false
		}
	}
	return uniform
}

// rankTable puts the table of the databases first.
func (s *statusView) rankTable(role string) int {
	if role == s.view.First {
		return -1
	}
	return slices.Index(s.view.Last, role) + 1
}

// nameColumn returns the heading for a fact, whose name is in the JSON output and cannot change.
func nameColumn(fact string) string {
	return cmp.Or(map[string]string{"first to end": "first to expire", "last trial": "last restore test"}[fact], fact)
}

// formatTable returns a table with a row for each host and a column for each fact.
func (s *statusView) formatTable(role string, in func(runner.Event) bool) string {
	rows := [][]string{{role}}
	for _, host := range s.hosts {
		row := []string{cleanLine(host)}
		for _, e := range s.facts {
			if !in(e) || e.Host != row[0] {
				continue
			}
			at := slices.Index(rows[0], nameColumn(e.Step))
			if at < 0 {
				at = len(rows[0])
				rows[0] = append(rows[0], nameColumn(e.Step))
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
			widths[i] = max(widths[i], displayWidth(cell))
		}
	}
	var out strings.Builder
	for i, row := range rows {
		var text string
		for j, cell := range row {
			text += "  " + padRight(cell, widths[j])
		}
		if text = strings.TrimRight(text, " "); i == 0 {
			text = s.view.colorize(dim, text)
		}
		out.WriteString(text + "\n")
	}
	return out.String()
}

// inOrder sorts events by host, because hosts reply in any order.
func (s *statusView) inOrder(events []runner.Event) []runner.Event {
	places := map[string]int{}
	for i, host := range s.hosts {
		places[cleanLine(host)] = i
	}
	byHost := func(a, b runner.Event) int { return cmp.Compare(places[a.Host], places[b.Host]) }
	return slices.SortedStableFunc(slices.Values(events), byHost)
}

// notesOf returns the distinct notes about a cluster, from any host.
func (s *statusView) notesOf(cluster string) []runner.Event {
	var list []runner.Event
	isOther := func(e runner.Event) bool { return s.clusterFor(e) != cluster }
	if records := slices.DeleteFunc(slices.Clone(s.records), isOther); len(records) > 0 {
		if why := diagnosis.DescribeUnasked(records, s.hosts); why != "" {
			list = append(list, runner.Event{Event: runner.EventNote, Host: records[0].Host, Step: "not asked", Why: why})
		}
	}
	for _, e := range s.inOrder(s.notes) {
		same := func(other runner.Event) bool {
			return other.Why == e.Why && (e.Step != gauge.Subject || other.Host == e.Host)
		}
		if s.clusterFor(e) == cluster && !slices.ContainsFunc(list, same) {
			list = append(list, e)
		}
	}
	return list
}

func isCrash(e runner.Event) bool { return e.Step == observed.CrashSubject }

func (s *statusView) listCrashes(cluster string) []runner.Event {
	return slices.DeleteFunc(s.notesOf(cluster), func(e runner.Event) bool { return !isCrash(e) })
}

// formatCrashes returns a cluster's recent crashes, in the columns of the impact.
func (s *statusView) formatCrashes(cluster string) (text string) {
	const label = "  recent crash   "
	for _, e := range s.listCrashes(cluster) {
		lines := wrapText(e.Why, s.view.columnsLeft(len(label)))
		text += s.view.colorize(yellow, label) + strings.Join(lines, "\n"+strings.Repeat(" ", len(label))) + "\n"
	}
	return text
}

// formatWork returns a cluster's work in progress as a paragraph.
func (s *statusView) formatWork(cluster string) string {
	var text string
	for _, e := range s.notesOf(cluster) {
		if e.Step == gauge.Subject {
			line := e.Host + "  " + gauge.Figures(e.Figures).Bar(minBarWidth) + e.Why
			text += "  " + strings.Join(wrapText(line, s.view.columnsLeft(4)), "\n    ") + "\n"
		}
	}
	if text == "" {
		return ""
	}
	return "\n  " + s.view.colorize(dim, gauge.Subject) + "\n" + text
}

// formatNotes returns a cluster's notes as a paragraph.
func (s *statusView) formatNotes(cluster string) string {
	var text string
	for _, e := range s.notesOf(cluster) {
		if e.Step != gauge.Subject && !isCrash(e) {
			text += "  " + strings.Join(wrapText(e.Why, s.view.columnsLeft(4)), "\n    ") + "\n"
		}
	}
	if text == "" {
		return ""
	}
	return "\n" + text
}

// StatusJSON is like Status, with machine-readable output. For each cluster it writes one line with its health, then
// one per recent crash and fault, then one per fact, note and statement.
func StatusJSON(w io.Writer, hosts []string, clusterOf func(host string) string) Reporter {
	s := newStatusView(w, Options{}, hosts, clusterOf)
	s.format = func(cluster string) string {
		faults, impact := s.diagnose(cluster)
		events := slices.Concat(s.listCrashes(cluster), diagnosis.Flatten(faults), s.inOrder(s.facts),
			slices.DeleteFunc(s.notesOf(cluster), isCrash))
		events = slices.DeleteFunc(events, func(e runner.Event) bool { return s.clusterFor(e) != cluster })
		healthy := !slices.ContainsFunc(events, Faulty)
		var text strings.Builder
		out := newJSONWriter(&text) // writing to a strings.Builder cannot fail
		head := runner.Event{Event: runner.EventCluster, OK: &healthy, Impact: impact}
		if state := s.faultyState(cluster); state == stateStopped || state == stateUnknown {
			head.Why = state
		}
		for _, e := range append([]runner.Event{head}, events...) {
			e.Play, e.Cluster = "", cluster
			out.Event(e)
		}
		for _, line := range s.listStatements(cluster) {
			_ = out.encoder.Encode(line) // it was decoded from JSON
		}
		return text.String()
	}
	return s
}

// StatusLines is like Status, for logs. It writes a timestamped line for each healthy cluster. For any other it writes
// one for each cause, and for each part of the impact that is not "yes".
func StatusLines(w io.Writer, o Options, hosts []string, clusterOf func(host string) string) Reporter {
	s := newStatusView(w, o, hosts, clusterOf)
	s.format = func(cluster string) string {
		prefix := s.view.Now().Format(time.TimeOnly) + "  " + cleanLine(cluster) + ": "
		var text strings.Builder
		faults, impact := s.diagnose(cluster)
		if len(faults) == 0 {
			return prefix + "healthy\n"
		}
		prefix += s.faultyState(cluster) + ": "
		for _, f := range faults {
			fmt.Fprintf(&text, "%s%s: %s\n", prefix, formatHosts(f.Hosts()), cleanLine(describeFault(f.Cause)))
		}
		for _, line := range listImpact(impact) {
			if line.State != diagnosis.VerdictYes {
				fmt.Fprintf(&text, "%s%s: %s: %s\n", prefix, line.label, line.State, cleanLine(line.Why))
			}
		}
		return text.String()
	}
	return s
}

// ClusterStatus is what [Status] prints for one cluster.
type ClusterStatus struct {
	Name  string
	State string // healthy, unhealthy, stopped or unknown
	// Faults has each cause before its effects, which have Effect set. So do other hosts' reports of the same fault.
	Faults, Facts, Notes []runner.Event
	Impact               runner.Impact
	// Records are the events of kind runner.EventRecord.
	Records []runner.Event
}

// StatusData is like Status, but on Close it passes each cluster to a function instead of printing it.
func StatusData(hosts []string, clusterOf func(host string) string, use func(ClusterStatus)) Reporter {
	s := newStatusView(io.Discard, Options{}, hosts, clusterOf)
	s.format = func(cluster string) string {
		isOther := func(e runner.Event) bool { return s.clusterFor(e) != cluster }
		faults, impact := s.diagnose(cluster)
		status := ClusterStatus{
			Name: cluster, State: "healthy", Faults: diagnosis.Flatten(faults), Impact: impact,
			Records: s.inOrder(slices.DeleteFunc(slices.Clone(s.records), isOther)),
			Facts:   s.inOrder(slices.DeleteFunc(slices.Clone(s.facts), isOther)), Notes: s.notesOf(cluster),
		}
		for i, e := range status.Faults {
			shown, f := splitFault(e), &status.Faults[i]
			f.Why, f.Finding.What, f.Finding.Why = faultText(e), advice.Say(shown.headline), advice.Say(shown.detail)
		}
		if len(status.Faults) > 0 {
			status.State = s.faultyState(cluster)
		}
		use(status)
		return ""
	}
	return s
}
