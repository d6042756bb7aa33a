package control

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/runner"
)

// Limits on what a worker may send, so that a compromised host cannot fill the controller's memory or the log's disk. A
// play of several thousand steps with a 64 KiB diff each stays far below them.
const (
	maxFrames      = 50_000
	maxBytes       = 512 << 20
	maxReports     = 200  // lines of the final report, per run
	maxRemarks     = 1000 // notes and warnings, per run
	maxFaults      = 100  // per diagnosis
	maxAlikeValues = 100
	maxRecordBytes = 16 << 20 // per run
	maxRepeats     = 20       // times a host may ask to repeat an action, per run
	maxFigures     = 20       // per event
	maxSignsOfLife = 2        // per second; only more than these count as frames
	maxOverrides   = 20       // per refusal
)

// replyValidator checks and counts what a worker sends.
type replyValidator struct {
	play    string
	frames  int
	bytes   int
	reports int
	remarks int
	records int // bytes
	pieces  wire.Pieces

	pacedUntil  time.Time     // signs of life have used up their allowance until then
	inspections int           // each one allows for more remarks
	uploaded    *atomic.Int64 // bytes that fetch has stored since the last frame, which do not count; may be nil
}

// validate checks a reply against the protocol and truncates overlong strings. It returns an error for a reply that a
// genuine worker would never send.
func (s *replyValidator) validate(play *string, r *wire.Reply) error {
	if name := valueOrZero(play); name != s.play {
		s.play, s.frames, s.bytes = name, 0, 0
	}
	if s.uploaded != nil {
		stored := int(s.uploaded.Swap(0))
		s.frames, s.bytes = s.frames-stored/(wire.MaxFrame/4), s.bytes-stored
	}
	size := truncateReply(r) + len(r.More) + len(r.Body)
	if err := s.pieces.Take(r.More, &r.Body); err != nil {
		return err
	}
	if !s.isSignOfLife(r) {
		s.frames++
	}
	if s.bytes += size; s.frames > maxFrames || s.bytes > maxBytes {
		return protocolError("more than %d frames or %d MiB in one play", maxFrames, maxBytes>>20)
	}
	for _, f := range failuresIn(r) {
		if !isWorkerKind(f.Kind) && f.Kind != advice.KindUnreachable && f.Kind != advice.KindInterrupted {
			return protocolError("a failure of kind %.20q", f.Kind)
		}
	}
	if r.Surveyed != nil && len(r.Surveyed.Alike) > maxAlikeValues {
		return protocolError("too many values (%d) to compare between hosts", len(r.Surveyed.Alike))
	}
	if r.Event == nil {
		return nil
	}
	return s.validateEvent(r.Event)
}

// isSignOfLife reports whether a reply only shows that work goes on, at a pace that may last for days.
func (s *replyValidator) isSignOfLife(r *wire.Reply) bool {
	if !r.Pong && valueOrZero(r.Event).Event != runner.EventStart {
		return false
	}
	if earliest := time.Now().Add(-time.Minute); s.pacedUntil.Before(earliest) {
		s.pacedUntil = earliest // a slow link delivers in bursts
	}
	if s.pacedUntil.After(time.Now()) {
		return false
	}
	s.pacedUntil = s.pacedUntil.Add(time.Second / maxSignsOfLife)
	return true
}

func (s *replyValidator) validateEvent(e *runner.Event) error {
	if n := len(e.Figures) + len(e.Fields) + len(e.Lists); n > maxFigures {
		return protocolError("a report with %d figures", n)
	}
	switch e.Event {
	case runner.EventStep:
		return validateStepState(e.State)
	case runner.EventReport, runner.EventPlan:
		if s.reports++; s.reports > maxReports {
			return protocolError("more than %d report lines", maxReports)
		}
	case runner.EventNote, runner.EventWarning, runner.EventStatus:
		if s.remarks++; s.remarks > maxRemarks+s.inspections*maxFaults {
			return protocolError("more than %d notes, warnings and facts", maxRemarks)
		}
	case runner.EventRecord:
		if s.records += len(e.Record.Type) + len(e.Record.Data); s.records > maxRecordBytes {
			return protocolError("more than %d MiB of records", maxRecordBytes>>20)
		}
	case runner.EventStart:
	default:
		return protocolError("an event of type %.20q", e.Event)
	}
	if fault := e.Event == runner.EventStatus && e.State == runner.Failed; e.State != "" && !fault {
		return protocolError("an event of type %s in state %.20q", e.Event, string(e.State))
	}
	return nil
}

func validateStepState(state runner.State) error {
	if !slices.Contains([]runner.State{runner.Changed, runner.Unchanged, runner.Skipped, runner.Failed}, state) {
		return protocolError("a step in state %.20q", string(state))
	}
	return nil
}

func protocolError(format string, args ...any) error {
	return fmt.Errorf("%w: %s, which a pgrun worker never sends: check whether the host is compromised", wire.ErrFrame,
		fmt.Sprintf(format, args...))
}

func failuresIn(r *wire.Reply) []*runner.Failure {
	return slices.DeleteFunc([]*runner.Failure{
		valueOrZero(r.Ready).Failure, valueOrZero(r.Done).Failure, valueOrZero(r.Surveyed).Failure,
		valueOrZero(r.Event).Failure, valueOrZero(r.Ready).Downtime,
	}, func(f *runner.Failure) bool { return f == nil })
}

func valueOrZero[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}

// truncateReply truncates the strings of a reply and returns their total length.
func truncateReply(r *wire.Reply) int {
	size := 0
	limit := func(text *string, maxLen int) {
		if maxLen += len(wire.CutMark); len(*text) > maxLen {
			*text = strings.ToValidUTF8((*text)[:maxLen], "")
		}
		size += len(*text)
	}
	limitAll := func(texts []string, room int) {
		for i := range texts {
			limit(&texts[i], max(room, 0))
			room -= len(texts[i]) + 1
		}
	}
	if e := r.Event; e != nil {
		for _, name := range []*string{
			&e.Host, &e.Cluster, &e.Play, &e.Role, &e.Action, &e.Step, &e.Finding.Object, &e.Finding.Link.To,
			&e.Title, (*string)(&e.Label.Verb), &e.Label.Object, &e.Finding.Harm,
		} {
			limit(name, wire.MaxStep)
		}
		for _, text := range []*string{&e.Why, &e.Label.Reason, &e.Finding.Query} {
			limit(text, wire.MaxWhy)
		}
		e.Finding.Problem = wire.TruncateProblem(e.Finding.Problem, wire.MaxWhy)
		size += len(e.Finding.String())
		limit(&e.Diff, wire.MaxDiff)
		limit(&e.Output, wire.MaxOutput)
	}
	if s := r.Surveyed; s != nil {
		limit(&s.Why, wire.MaxWhy)
		for what, value := range s.Alike {
			limit(&value, wire.MaxWhy)
			s.Alike[what] = value
			size += len(what)
		}
	}
	if d := r.Done; d != nil {
		d.Overrides = d.Overrides[:min(len(d.Overrides), maxOverrides)]
		for i := range d.Overrides {
			limit(&d.Overrides[i].Variable, wire.MaxStep)
			limit(&d.Overrides[i].Value, wire.MaxStep)
		}
	}
	for _, f := range failuresIn(r) {
		f.Problem = wire.TruncateProblem(f.Problem, wire.MaxError)
		size += len(f.String())
		limit(&f.Output, wire.MaxOutput)
		limitAll(f.Argv, wire.MaxArgv)
	}
	return size
}

const (
	// stepGrace is how long a step may overrun its own deadline.
	stepGrace = time.Minute
	// maxStepTimeout is the longest deadline that a worker gets at a time.
	maxStepTimeout = 2 * time.Hour
	// requestTimeout is how long a worker may take for one request in which no gauge moves.
	requestTimeout = 24 * time.Hour
	// cleanupTimeout is how long a stopped worker may take after its current step, for example to release the maintenance
	// lock.
	cleanupTimeout = 2 * time.Minute
)

// errOverdue is the error for a worker that answers pings but makes no
// progress.
var errOverdue = errors.New("the worker makes no progress")

// progress limits how long a worker may take for a request. The worker reports the deadline of each step, and
// renews it while the step's work moves.
type progress struct {
	mu       sync.Mutex
	step     int64
	moves    int64
	isEnding bool      // the request's deadline has been shortened
	due      time.Time // deadline of the step; zero while there is no request
	end      time.Time // deadline of the request
	stopped  bool      // the next progress report shortens the request's deadline
}

// begin is called when a request is sent.
func (p *progress) begin() {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.step, p.due, p.end = 0, now.Add(silenceTimeout+stepGrace), now.Add(requestTimeout)
	p.isEnding = false
}

// renew makes the next update start both deadlines anew, if the worker's work has moved.
func (p *progress) renew(moves int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if moves > p.moves {
		p.moves, p.step, p.end = moves, 0, time.Now().Add(requestTimeout)
		p.stopped = p.stopped || p.isEnding
	}
}

// finish is called when a request has been answered.
func (p *progress) finish() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.due = time.Time{}
}

// stop shortens the pending request's deadline after the worker was asked to stop. The new deadline allows time for the
// current step and the cleanup.
func (p *progress) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopped = true
}

// update records the progress that a worker reports, and returns an error if the worker is overdue.
func (p *progress) update(step int64, left time.Duration) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.due.IsZero() {
		return nil
	}
	now := time.Now()
	if step != 0 && step != p.step {
		p.step, p.due = step, now.Add(min(max(left, 0), maxStepTimeout)+stepGrace)
	}
	if end := p.due.Add(cleanupTimeout); p.stopped && step != 0 && end.Before(p.end) {
		p.end, p.stopped, p.isEnding = end, false, true
	}
	switch {
	case now.After(p.end):
		return fmt.Errorf("%w: it should have finished %s ago", errOverdue, now.Sub(p.end).Round(time.Second))
	case now.After(p.due):
		return fmt.Errorf("%w: its step passed its deadline %s ago (is a disk or a network file system hanging?)",
			errOverdue, now.Sub(p.due.Add(-stepGrace)).Round(time.Second))
	}
	return nil
}

// extendDeadlines gives the worker back the time during which the controller was blocked on its own output.
func (p *progress) extendDeadlines(since time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.due.IsZero() {
		return
	}
	waited := time.Since(since)
	p.due, p.end = p.due.Add(waited), p.end.Add(waited)
}
