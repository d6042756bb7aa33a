package control

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/wire"
)

// How much a worker may send. A play of several thousand steps with a diff of
// 64 KiB each stays far below that. A compromised host can therefore fill
// neither the controller's memory nor the disk with the log file.
const (
	mostFrames  = 50_000
	mostBytes   = 512 << 20
	mostReports = 200  // lines of the report at the end, per run
	mostRemarks = 1000 // notes and warnings, per run
	mostAlike   = 100
	mostAgain   = 20 // times that a host wants another turn, per run
	mostFigures = 20 // of a report
	mostNext    = 20 // steps of a refusal
)

// intake checks and counts what a worker sends.
type intake struct {
	play    string
	frames  int
	bytes   int
	reports int
	remarks int
	pieces  wire.Pieces
}

// admit checks a reply against the protocol, and cuts texts that are longer
// than those of a worker. It returns an error for a reply that no worker would
// send.
func (s *intake) admit(play *string, r *wire.Reply) error {
	if name := value(play); name != s.play {
		s.play, s.frames, s.bytes = name, 0, 0
	}
	size := shorten(r) + len(r.More) + len(r.Body)
	if err := s.pieces.Take(r.More, &r.Body); err != nil {
		return err
	}
	if s.frames, s.bytes = s.frames+1, s.bytes+size; s.frames > mostFrames || s.bytes > mostBytes {
		return foreign("more than %d frames or %d MiB in one play", mostFrames, mostBytes>>20)
	}
	for _, f := range failures(r) {
		if !fromWorker(f.Kind) && f.Kind != runner.KindUnreachable && f.Kind != runner.KindInterrupted {
			return foreign("a failure of the kind %.20q", f.Kind)
		}
	}
	if r.Surveyed != nil && len(r.Surveyed.Alike) > mostAlike {
		return foreign("%d things that must be alike", len(r.Surveyed.Alike))
	}
	if r.Event == nil {
		return nil
	}
	return s.event(r.Event)
}

func (s *intake) event(e *runner.Event) error {
	switch e.Event {
	case runner.EventStep:
		return admitStep(e.State)
	case runner.EventReport, runner.EventPlan:
		if s.reports++; s.reports > mostReports {
			return foreign("more than %d lines for the report", mostReports)
		}
		if len(e.Figures) > mostFigures {
			return foreign("a report with %d figures", len(e.Figures))
		}
	case runner.EventNote, runner.EventWarning, runner.EventStatus:
		if s.remarks++; s.remarks > mostRemarks {
			return foreign("more than %d notes, warnings and facts", mostRemarks)
		}
	case runner.EventStart:
	default:
		return foreign("an event %.20q", e.Event)
	}
	if fault := e.Event == runner.EventStatus && e.State == runner.Failed; e.State != "" && !fault {
		return foreign("an event %s in the state %.20q", e.Event, string(e.State))
	}
	return nil
}

func admitStep(state runner.State) error {
	if !slices.Contains([]runner.State{runner.Changed, runner.Unchanged, runner.Skipped, runner.Failed}, state) {
		return foreign("a step in the state %.20q", string(state))
	}
	return nil
}

func foreign(format string, args ...any) error {
	return fmt.Errorf("%w: %s, which no worker of pgrun sends: check whether the host is compromised", wire.ErrFrame, fmt.Sprintf(format, args...))
}

// failures returns the failures in a reply.
func failures(r *wire.Reply) []*runner.Failure {
	return slices.DeleteFunc([]*runner.Failure{
		value(r.Ready).Failure, value(r.Done).Failure, value(r.Surveyed).Failure, value(r.Event).Failure,
	}, func(f *runner.Failure) bool { return f == nil })
}

func value[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}

// shorten cuts the texts of a reply and returns their total length.
func shorten(r *wire.Reply) int {
	size := 0
	limit := func(text *string, most int) {
		if most += len(wire.CutMark); len(*text) > most {
			*text = strings.ToValidUTF8((*text)[:most], "")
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
	for _, f := range failures(r) {
		limit(&f.Error, wire.MaxError)
		limit(&f.Output, wire.MaxOutput)
		limit(&f.Hint, wire.MaxWhy)
		limit(&f.What, wire.MaxError)
		limit(&f.Why, wire.MaxWhy)
		f.Next = f.Next[:min(len(f.Next), mostNext)]
		limitAll(f.Next, wire.MaxWhy)
		limitAll(f.Argv, wire.MaxArgv)
	}
	return size
}
