package report

import (
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/runner"
)

// Identical lines from several hosts are merged, so each line is held back until the other hosts have had time to
// report it.
const (
	// minWait is the minimum time that a line waits.
	minWait = time.Second
	// maxWait is how long a line waits for slower hosts.
	maxWait = 10 * time.Second
	// maxWaitAgain replaces maxWait for a line that was already shown for other hosts.
	maxWaitAgain = time.Minute
	// maxPending and maxPendingBytes limit the waiting lines, since a compromised host may send thousands.
	maxPending      = 500
	maxPendingBytes = 4 << 20
)

// lineContent is a line without its hosts. Lines with equal content are merged.
type lineContent struct {
	state string
	color color
	text  string
	below string // the lines under it, ready to be printed
}

// pendingLine is a line that is held back for other hosts. It stays in the buffer after it was shown, so that hosts
// that report it later are also merged with each other.
type pendingLine struct {
	lineContent
	hosts []string // not shown yet
	since time.Time
	steps int // how many steps of the play the first host had finished
	took  int64
	again bool // already shown for other hosts
}

// lineMerger merges identical lines from several hosts, preserving the order of each host's lines.
type lineMerger struct {
	lines []*pendingLine
	last  map[string]*pendingLine // by host
	bytes int
}

// add adds a host's line, and reports whether the buffer is full.
func (h *lineMerger) add(host string, s lineContent, steps int, took int64, now time.Time) (full bool) {
	line := h.findOrInsert(host, s)
	if len(line.hosts) == 0 {
		line.since, line.steps, line.took = now, steps, 0
	}
	line.hosts = append(line.hosts, host)
	line.took = max(line.took, took)
	if h.last == nil {
		h.last = map[string]*pendingLine{}
	}
	h.last[host] = line
	return len(h.lines) >= maxPending || h.bytes >= maxPendingBytes
}

// findOrInsert returns a buffered line with the content s, inserting one if needed.
func (h *lineMerger) findOrInsert(host string, s lineContent) *pendingLine {
	// To keep the host's lines in order, search only after its previous line. Keep lines adjacent if they differ only in
	// their diff.
	after := slices.Index(h.lines, h.last[host]) + 1
	at := after
	for i, line := range h.lines[after:] {
		if line.lineContent == s {
			return line
		}
		if line.text == s.text && (at == after || at == after+i) {
			at = after + i + 1
		}
	}
	line := &pendingLine{lineContent: s}
	h.lines = slices.Insert(h.lines, at, line)
	h.bytes += len(s.text) + len(s.below)
	return line
}

// takeReady removes and returns the buffered lines that are ready to print. To keep the order, it also takes all
// earlier lines of the same hosts. minSteps is the number of steps that every active host has finished.
func (h *lineMerger) takeReady(now time.Time, minSteps int) []pendingLine {
	var list []pendingLine
	goes := map[string]bool{}
	for _, line := range slices.Backward(h.lines) {
		if len(line.hosts) == 0 {
			continue
		}
		if !line.isReady(now.Sub(line.since), minSteps) &&
			!slices.ContainsFunc(line.hosts, func(host string) bool { return goes[host] }) {
			continue
		}
		for _, host := range line.hosts {
			goes[host] = true
		}
		list = append(list, line.take())
	}
	slices.Reverse(list)
	return list
}

func (l *pendingLine) isReady(waited time.Duration, minSteps int) bool {
	limit := maxWait
	if l.again {
		limit = maxWaitAgain
	}
	return waited >= limit || waited >= minWait && l.steps <= minSteps
}

func (l *pendingLine) take() pendingLine {
	taken := *l
	l.hosts, l.again = nil, true
	return taken
}

// takeAll returns all lines and empties the buffer.
func (h *lineMerger) takeAll() []pendingLine {
	var list []pendingLine
	for _, line := range h.lines {
		if len(line.hosts) > 0 {
			list = append(list, line.take())
		}
	}
	*h = lineMerger{}
	return list
}

// queueLine buffers a line so that it can be merged with those of other hosts. In a rolling play, each line is shown at
// once.
func (v *view) queueLine(e runner.Event, s lineContent) string {
	steps := 0
	if e.State != runner.Failed {
		steps = v.live.finishedSteps(e.Host)
	}
	if v.merger.add(e.Host, s, steps, e.MS, v.Now()) || v.live.play.OneByOne {
		return v.flushLines()
	}
	return ""
}

// readyLines returns the buffered lines that no longer need to wait for equal lines from other hosts.
func (v *view) readyLines() string {
	return v.formatLines(v.merger.takeReady(v.Now(), v.live.minSteps()))
}

// flushLines empties the line buffer and returns its formatted content.
func (v *view) flushLines() string { return v.formatLines(v.merger.takeAll()) }

func (v *view) formatLines(list []pendingLine) string {
	var b strings.Builder
	for _, l := range list {
		v.widenHostColumn(formatHosts(l.hosts))
	}
	for _, l := range list {
		b.WriteString(v.takeHeading() + v.formatRow(l.state, l.color, formatHosts(l.hosts), l.text, formatElapsed(l.took)) +
			l.below)
	}
	return b.String()
}

// alignFor widens the host column to fit the event's host. At the first play, it also makes room for the list of all
// hosts.
func (v *view) alignFor(e runner.Event) {
	if e.Event == runner.EventPlay && v.live.play.Event == "" {
		v.widenHostColumn(formatHosts(v.live.order))
	}
	v.widenHostColumn(e.Host)
}

// widenHostColumn makes the host column wide enough, up to a limit.
func (v *view) widenHostColumn(hosts string) {
	v.indent = max(v.indent, min(displayWidth(hosts), maxHostsWidth))
}

// formatRow lays out state, host, text and end as one row. Continuation lines of text are aligned with its first line.
// On a narrow terminal, text goes below the host.
func (v *view) formatRow(state string, c color, host, text, end string) string {
	prefix, under := "  "+v.colorize(c, padRight(state, 9))+"  ", 2+max(9, displayWidth(state))+2
	room := v.columnsLeft(under)
	if end != "" {
		room -= displayWidth(end) + 2
		end = "  " + v.colorize(dim, end)
	}
	if host != "" {
		column := max(v.indent, displayWidth(host)) + 2
		if room-column < minWrapWidth {
			return prefix + host + end + "\n" + v.indentText(text, strings.Repeat(" ", under))
		}
		prefix, under, room = prefix+padRight(host, column), under+column, room-column
	}
	lines := wrapText(text, room)
	lines[len(lines)-1] += end
	return strings.TrimRight(prefix+strings.Join(lines, "\n"+strings.Repeat(" ", under)), " ") + "\n"
}
