package control

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/wire"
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
	maxRepeats     = 20 // times a host may ask to repeat an action, per run
	maxFigures     = 20 // per report
	maxNextSteps   = 20 // suggested steps per refusal
)

// replyValidator checks and counts what a worker sends.
type replyValidator struct {
	play    string
	frames  int
	bytes   int
	reports int
	remarks int
	pieces  wire.Pieces

	inspections int // each one allows for more remarks
}

// validate checks a reply against the protocol and truncates overlong strings. It returns an error for a reply that a
// genuine worker would never send.
func (s *replyValidator) validate(play *string, r *wire.Reply) error {
	if name := valueOrZero(play); name != s.play {
		s.play, s.frames, s.bytes = name, 0, 0
	}
	size := truncateReply(r) + len(r.More) + len(r.Body)
	if err := s.pieces.Take(r.More, &r.Body); err != nil {
		return err
	}
	if s.frames, s.bytes = s.frames+1, s.bytes+size; s.frames > maxFrames || s.bytes > maxBytes {
		return protocolError("more than %d frames or %d MiB in one play", maxFrames, maxBytes>>20)
	}
	for _, f := range failuresIn(r) {
		if !isWorkerKind(f.Kind) && f.Kind != runner.KindUnreachable && f.Kind != runner.KindInterrupted {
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

func (s *replyValidator) validateEvent(e *runner.Event) error {
	switch e.Event {
	case runner.EventStep:
		return validateStepState(e.State)
	case runner.EventReport, runner.EventPlan:
		if s.reports++; s.reports > maxReports {
			return protocolError("more than %d report lines", maxReports)
		}
		if len(e.Figures) > maxFigures {
			return protocolError("a report with %d figures", len(e.Figures))
		}
	case runner.EventNote, runner.EventWarning, runner.EventStatus:
		if s.remarks++; s.remarks > maxRemarks+s.inspections*maxFaults {
			return protocolError("more than %d notes, warnings and facts", maxRemarks)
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
		valueOrZero(r.Event).Failure,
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
		for _, name := range []*string{&e.Host, &e.Cluster, &e.Play, &e.Role, &e.Action, &e.Step} {
			limit(name, wire.MaxStep)
		}
		limit(&e.Why, wire.MaxWhy)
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
	for _, f := range failuresIn(r) {
		limit(&f.Error, wire.MaxError)
		limit(&f.Output, wire.MaxOutput)
		limit(&f.Hint, wire.MaxWhy)
		limit(&f.What, wire.MaxError)
		limit(&f.Why, wire.MaxWhy)
		f.Next = f.Next[:min(len(f.Next), maxNextSteps)]
		limitAll(f.Next, wire.MaxWhy)
		limitAll(f.Argv, wire.MaxArgv)
	}
	return size
}
