package report

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/base/duration"
	"github.com/pgrun/pgrun/runner"
)

// screen is what Plain and Terminal have in common.
type screen struct {
	mu     sync.Mutex
	view   *view
	w      io.Writer
	err    error         // the first write error
	done   chan struct{} // stops the ticker
	closed bool
}

// tickEvery calls tick until the screen is closed.
func (s *screen) tickEvery(d time.Duration, tick func()) {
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
		s.err = fmt.Errorf("cannot write the report: %w", err)
	}
}

func (s *screen) close() error {
	if !s.closed {
		close(s.done)
	}
	s.closed = true
	return s.err
}

// Plain returns a reporter that writes lines, for logs and pipes.
func Plain(w io.Writer, o Options) Reporter {
	p := newPlain(w, o)
	go p.tickEvery(time.Second, p.tick)
	return p
}

func newPlain(w io.Writer, o Options) *plainView {
	return &plainView{screen{view: newView(o), w: w, done: make(chan struct{})}}
}

type plainView struct{ screen }

func (p *plainView) Event(e runner.Event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.write(p.view.handleEvent(Clean(e)))
}

// tick prints the buffered lines that are ready, and lists slow steps that are still running.
func (p *plainView) tick() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.write(p.view.readyLines())
	now := p.view.Now()
	for i, a := range p.view.live.dueHeartbeats(now) {
		end := duration.Measured(now.Sub(a.since))
		if hosts := p.view.live.formatHostCounts(); i == 0 && hosts != "" {
			end += ", " + hosts
		}
		p.write(p.view.takeHeading() + p.view.formatRow("running", dim, formatHosts(a.hosts), a.text(), end))
	}
}

func (p *plainView) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.write(p.view.flushLines())
	return p.close()
}

// redrawInterval is the shortest time between two screen updates.
const redrawInterval = 100 * time.Millisecond

// Terminal returns a reporter that shows one live line per running step at the bottom, and the permanent output above.
// size returns the terminal's columns and rows.
func Terminal(w io.Writer, size func() (columns, rows int), o Options) Reporter {
	t := newTerminal(w, size, o)
	go t.tickEvery(redrawInterval, t.tick)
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
	t.pending.WriteString(t.view.handleEvent(Clean(e)))
	t.dirty = true
}

// tick redraws the screen after new events, and once a second to update the elapsed times.
func (t *terminal) tick() {
	t.mu.Lock()
	defer t.mu.Unlock()
	ready := t.view.readyLines()
	t.pending.WriteString(ready)
	if t.closed || ready == "" && !t.dirty && (len(t.view.live.order) == 0 || t.view.Now().Sub(t.at) < time.Second) {
		return
	}
	columns, rows := t.size()
	t.draw(t.bottomLines(columns, rows))
}

// draw erases the bottom lines, then prints the permanent text and the new bottom lines, all in one write. Line
// wrapping is turned off for the bottom lines, so that their number is known.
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
	t.pending.WriteString(t.view.flushLines())
	t.draw(nil)
	return t.close()
}

// bottomLines returns the run's progress and a line for each current step, running ones first. The lines fill at most
// half of the screen.
func (t *terminal) bottomLines(columns, rows int) []string {
	now := t.view.Now()
	list := t.view.live.groupActivities()
	var lines []string
	if progress := t.view.live.formatProgress(); progress != "" {
		lines = append(lines, t.liveLine("  ", progress, duration.Measured(now.Sub(t.view.began)), columns))
	}
	shown := len(list)
	limit := max(1, rows/2-len(lines))
	spare := limit - shown // lines for bars
	if shown > limit {
		shown = limit - 1
	}
	maxWidth := min(maxHostsWidth, columns/2)
	for _, a := range list[:shown] {
		left, clock := "  "+padRight(truncateTo(formatHosts(a.hosts), maxWidth), min(t.view.indent, maxWidth))+"  ", ""
		if !a.since.IsZero() {
			clock = duration.Measured(now.Sub(a.since))
		}
		if a.figures == nil || spare <= 0 {
			lines = append(lines, t.liveLine(left, a.text(), clock, columns))
			continue
		}
		spare--
		lines = append(lines, t.liveLine(left, a.what, clock, columns), formatGauge(a, columns))
	}
	more := 0
	for _, a := range list[shown:] {
		more += len(a.hosts)
	}
	if more > 0 {
		lines = append(lines, t.view.colorize(dim, "  ... and "+Count(more, "more host")))
	}
	return lines
}

const minBarWidth, maxBarWidth = 10, 20

// formatGauge returns the line below a step with a gauge. A narrow screen keeps the figures, which come last.
func formatGauge(a *activity, columns int) string {
	const indent, frame = "    ", len("[]  ")
	bar := indent + a.figures.Bar(min(max(columns-len(indent)-frame-displayWidth(a.why), minBarWidth), maxBarWidth))
	if excess := len(bar) + displayWidth(a.why) + 1 - columns; excess > 0 {
		return bar + "~" + a.why[bytesThatFit(a.why, excess+1):]
	}
	return bar + a.why
}

// liveLine formats one line of the live display. It truncates text so that the elapsed time (clock) stays visible. If
// clock is empty, the line is dimmed.
func (t *terminal) liveLine(left, text, clock string, columns int) string {
	room := columns - displayWidth(left) - 1
	if clock == "" {
		return t.view.colorize(dim, left+truncateTo(text, room))
	}
	room -= len(clock) + 2
	return t.view.colorize(bold, left) + padRight(truncateTo(text, room), room) + "  " + clock
}
