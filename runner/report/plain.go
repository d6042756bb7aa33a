package report

import (
	"fmt"
	"io"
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
