package report

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/runner"
)

// screen is what Plain and Terminal have in common.
type screen struct {
	mu     sync.Mutex
	view   *view
	w      io.Writer
	err    error         // the first of writing
	done   chan struct{} // ends the ticks
	closed bool
}

// every calls tick until the screen is closed.
func (s *screen) every(d time.Duration, tick func()) {
	ticker := time.NewTicker(d)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			tick()
		case <-s.done:
			return
		}
	}
}

func (s *screen) write(text string) {
	if text == "" || s.closed {
		return
	}
	if _, err := io.WriteString(s.w, text); err != nil && s.err == nil {
		s.err = fmt.Errorf("write the report: %w", err)
	}
}

func (s *screen) end() error {
	if !s.closed {
		close(s.done)
	}
	s.closed = true
	return s.err
}

// Plain returns a reporter that writes lines, for logs and pipes.
func Plain(w io.Writer, o Options) Reporter {
	p := newPlain(w, o)
	go p.every(time.Second, p.beat)
	return p
}

func newPlain(w io.Writer, o Options) *plainView {
	return &plainView{screen{view: newView(o), w: w, done: make(chan struct{})}}
}

type plainView struct{ screen }

func (p *plainView) Event(e runner.Event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.write(p.view.event(Clean(e)))
}

// beat writes the lines that have waited for other hosts, and which long steps
// still run.
func (p *plainView) beat() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.write(p.view.ripe())
	now := p.view.Now()
	for i, a := range p.view.live.overdue(now) {
		end := seconds(now.Sub(a.since))
		if hosts := p.view.live.hosts(); i == 0 && hosts != "" {
			end += ", " + hosts
		}
		p.write(p.view.heading() + p.view.row("running", dim, names(a.hosts), a.text(), end))
	}
}

func (p *plainView) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.write(p.view.flush())
	return p.end()
}

// redraw is the shortest time between two updates of the screen.
const redraw = 100 * time.Millisecond

// Terminal returns a reporter that shows at the bottom what the hosts are doing, a
// line for each step, and everything permanent above. size returns the terminal's
// columns and rows.
func Terminal(w io.Writer, size func() (columns, rows int), o Options) Reporter {
	t := newTerminal(w, size, o)
	go t.every(redraw, t.tick)
	return t
}

func newTerminal(w io.Writer, size func() (int, int), o Options) *terminal {
	o.columns = func() int {
		columns, _ := size()
		return columns
	}
	return &terminal{screen: screen{view: newView(o), w: w, done: make(chan struct{})}, size: size}
}

type terminal struct {
	screen
	size    func() (columns, rows int)
	pending strings.Builder // permanent text that is not drawn yet
	dirty   bool
	drawn   int       // lines at the bottom
	at      time.Time // when it was drawn last
}

func (t *terminal) Event(e runner.Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pending.WriteString(t.view.event(Clean(e)))
	t.dirty = true
}

// tick draws if something has happened, and every second to update the clocks.
func (t *terminal) tick() {
	t.mu.Lock()
	defer t.mu.Unlock()
	ripe := t.view.ripe()
	t.pending.WriteString(ripe)
	if t.closed || ripe == "" && !t.dirty && (len(t.view.live.order) == 0 || t.view.Now().Sub(t.at) < time.Second) {
		return
	}
	columns, rows := t.size()
	t.draw(t.bottom(columns, rows))
}

// draw erases the lines at the bottom, prints the permanent text and then the
// new lines, all in one write. The terminal does not wrap the new lines, so
// that their number is known.
func (t *terminal) draw(bottom []string) {
	var b strings.Builder
	if t.drawn > 0 {
		fmt.Fprintf(&b, "\x1b[%dA", t.drawn)
	}
	b.WriteString("\r\x1b[J" + t.pending.String())
	if len(bottom) > 0 {
		b.WriteString("\x1b[?7l" + strings.Join(bottom, "\n") + "\n\x1b[?7h")
	}
	t.write(b.String())
	t.pending.Reset()
	t.drawn, t.dirty, t.at = len(bottom), false, t.view.Now()
}

func (t *terminal) Close() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pending.WriteString(t.view.flush())
	t.draw(nil)
	return t.end()
}

// bottom returns how far the run is, and a line for each step that hosts are at,
// with running ones first. The lines fill at most half of the screen.
func (t *terminal) bottom(columns, rows int) []string {
	now := t.view.Now()
	list := t.view.live.activities()
	var lines []string
	if progress := t.view.live.progress(); progress != "" {
		lines = append(lines, t.liveLine("  ", progress, seconds(now.Sub(t.view.began)), columns))
	}
	shown := len(list)
	if limit := max(1, rows/2-len(lines)); shown > limit {
		shown = limit - 1
	}
	most := min(mostColumns, columns/2)
	for _, a := range list[:shown] {
		left, clock := "  "+pad(cut(names(a.hosts), most), min(t.view.indent, most))+"  ", ""
		if !a.since.IsZero() {
			clock = seconds(now.Sub(a.since))
		}
		lines = append(lines, t.liveLine(left, a.text(), clock, columns))
	}
	more := 0
	for _, a := range list[shown:] {
		more += len(a.hosts)
	}
	if more > 0 {
		lines = append(lines, t.view.paint(dim, "  ... and "+Count(more, "more host")))
	}
	return lines
}

// liveLine returns a line of the bottom. It shortens the text so that the clock is
// always visible. A line without a clock is dim.
func (t *terminal) liveLine(left, text, clock string, columns int) string {
	room := columns - width(left) - 1
	if clock == "" {
		return t.view.paint(dim, left+cut(text, room))
	}
	room -= len(clock) + 2
	return t.view.paint(bold, left) + pad(cut(text, room), room) + "  " + clock
}
