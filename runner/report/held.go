package report

import (
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/runner"
)

// Equal lines of several hosts are one line, so a line waits for other hosts.
const (
	// settled is how long a line waits at least.
	settled = time.Second
	// patience is how long a line waits for hosts that have not come so far.
	patience = 10 * time.Second
	// patienceAgain is the same for a line that was shown for other hosts before.
	patienceAgain = time.Minute
	// mostHeld and mostHeldBytes bound what waits. A compromised host may send
	// thousands of lines.
	mostHeld      = 500
	mostHeldBytes = 4 << 20
)

// said is what a line says of its hosts. Equal ones are joined.
type said struct {
	state string
	color color
	text  string
	below string // the lines under it, ready to be printed
}

// held is a line that waits for other hosts. It stays in its place when it has been
// shown, so that hosts that come later are joined too.
type held struct {
	said
	hosts []string // that have not been shown
	since time.Time
	steps int // how many steps the first host had ended in the play
	took  int64
	again bool // it has been shown for other hosts
}

// holder joins the equal lines of several hosts. The lines of each host keep their
// order.
type holder struct {
	lines []*held
	last  map[string]*held // of each host
	bytes int
}

// add takes a line of a host, and reports whether there is no room for another.
func (h *holder) add(host string, s said, steps int, took int64, now time.Time) (full bool) {
	line := h.place(host, s)
	if len(line.hosts) == 0 {
		line.since, line.steps, line.took = now, steps, 0
	}
	line.hosts = append(line.hosts, host)
	line.took = max(line.took, took)
	if h.last == nil {
		h.last = map[string]*held{}
	}
	h.last[host] = line
	return len(h.lines) >= mostHeld || h.bytes >= mostHeldBytes
}

// place finds the equal line after the last one of the host, or makes one there. If
// another line differs only in its diff, the new one comes after it.
func (h *holder) place(host string, s said) *held {
	after := slices.Index(h.lines, h.last[host]) + 1
	at := after
	for i, line := range h.lines[after:] {
		if line.said == s {
			return line
		}
		if line.text == s.text && (at == after || at == after+i) {
			at = after + i + 1
		}
	}
	line := &held{said: s}
	h.lines = slices.Insert(h.lines, at, line)
	h.bytes += len(s.text) + len(s.below)
	return line
}

// ripe takes the lines that have waited long enough, each after those that any of
// its hosts had before. least is how many steps every working host has ended.
func (h *holder) ripe(now time.Time, least int) []held {
	var list []held
	goes := map[string]bool{}
	for _, line := range slices.Backward(h.lines) {
		if len(line.hosts) == 0 {
			continue
		}
		if !line.waited(now.Sub(line.since), least) && !slices.ContainsFunc(line.hosts, func(host string) bool { return goes[host] }) {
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

func (l *held) waited(long time.Duration, least int) bool {
	limit := patience
	if l.again {
		limit = patienceAgain
	}
	return long >= limit || long >= settled && l.steps <= least
}

func (l *held) take() held {
	taken := *l
	l.hosts, l.again = nil, true
	return taken
}

// all takes all lines and forgets them.
func (h *holder) all() []held {
	var list []held
	for _, line := range h.lines {
		if len(line.hosts) > 0 {
			list = append(list, line.take())
		}
	}
	*h = holder{}
	return list
}

// hold keeps a line until other hosts have had the time to say the same. Where hosts
// act one at a time, the operator sees each as it acts.
func (v *view) hold(e runner.Event, s said) string {
	steps := 0
	if e.State != runner.Failed {
		steps = v.live.steps(e.Host)
	}
	if v.held.add(e.Host, s, steps, e.MS, v.Now()) || v.live.play.OneByOne {
		return v.flush()
	}
	return ""
}

// ripe returns the lines that have waited for long enough.
func (v *view) ripe() string { return v.lines(v.held.ripe(v.Now(), v.live.least())) }

// flush returns all lines that still wait.
func (v *view) flush() string { return v.lines(v.held.all()) }

func (v *view) lines(list []held) string {
	var b strings.Builder
	for _, l := range list {
		v.align(names(l.hosts))
	}
	for _, l := range list {
		b.WriteString(v.heading() + v.row(l.state, l.color, names(l.hosts), l.text, took(l.took)) + l.below)
	}
	return b.String()
}

// alignFor makes room for the host of an event, and at the first play for all hosts.
func (v *view) alignFor(e runner.Event) {
	if e.Event == runner.EventPlay && v.live.play.Event == "" {
		v.align(names(v.live.order))
	}
	v.align(e.Host)
}

// align makes the column of hosts wide enough, within limits.
func (v *view) align(hosts string) { v.indent = max(v.indent, min(width(hosts), mostColumns)) }

// row returns "  state  host  text  end". Further lines of the text are aligned
// with the first. If there is no room beside the host, the whole text stands
// below it.
func (v *view) row(state string, c color, host, text, end string) string {
	prefix, under := "  "+v.paint(c, pad(state, 9))+"  ", 2+max(9, width(state))+2
	room := v.room(under)
	if end != "" {
		room -= width(end) + 2
		end = "  " + v.paint(dim, end)
	}
	if host != "" {
		column := max(v.indent, width(host)) + 2
		if room-column < narrow {
			return prefix + host + end + "\n" + v.indented(text, strings.Repeat(" ", under))
		}
		prefix, under, room = prefix+pad(host, column), under+column, room-column
	}
	lines := wrap(text, room)
	lines[len(lines)-1] += end
	return strings.TrimRight(prefix+strings.Join(lines, "\n"+strings.Repeat(" ", under)), " ") + "\n"
}
