package engine

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

func TestPartsOfRefusals(t *testing.T) {
	lags := runner.Refusing("db2 lags").Because("rows would be lost").Next("wait").Next("or reinit")
	for want, err := range map[string]error{
		"db2 lags|rows would be lost|wait|or reinit":            lags,
		"gate: db2 lags|rows would be lost|wait|or reinit":      runner.Refusing("gate: %w", lags),
		"db2 lags|rows would be lost|wait|or reinit|see status": modules.Hint(lags, "see status"),
		"db2 lags|rows would be lost|wait|or reinit (twice)":    fmt.Errorf("%w (twice)", lags),
		"stop: db2 lags|rows would be lost: it is last|wait|or reinit|run again": runner.Refusing("stop: %w", lags).
			Because("it is last").Next("run again"),
		"paused (twice)|":        fmt.Errorf("%w (twice)", runner.Refusing("paused")),
		"paused|by ann (twice)":  fmt.Errorf("%w (twice)", runner.Refusing("paused").Because("by ann")),
		"paused||resume":         modules.Hint(runner.Refusing("paused"), "resume"),
		lags.Error() + "\nfull|": errors.Join(lags, errors.New("full")),
		"no refusal||resume":     modules.Hint(errors.New("no refusal"), "resume"),
	} {
		f := (&Engine{}).Failure(err)
		if got := strings.Join(append([]string{f.What.String(), f.Why.String()}, lists.Map(f.Steps, advice.Text.String)...),
			"|"); got != want || f.Error() != err.Error() {
			t.Errorf("got %q and the error %q, want %q", got, f.Error(), want)
		}
	}
	if lags.Advice().String() != "wait; or reinit" {
		t.Errorf("the refusal was changed: %q", lags.Steps)
	}
}

func TestPartsAreMaskedAndCut(t *testing.T) {
	e := &Engine{}
	e.Mask.Add("hush-hush")
	long := strings.Repeat("a hush-hush ", wire.MaxError)
	f := e.Failure(runner.Refusing("%s", long).Because("%s", long).Next("%s", long).Next("%s", long))
	for i, text := range []string{f.What.String(), f.Why.String(), f.Advice().String()} {
		maxLen := []int{wire.MaxError, wire.MaxWhy, wire.MaxWhy}[i] + 2*len(wire.CutMark)
		if text == "" || len(text) > maxLen || strings.Contains(text, "hush") {
			t.Errorf("part %d has %d bytes: %.40q", i, len(text), text)
		}
	}
}

func TestFindingsAreMaskedAndCut(t *testing.T) {
	var got runner.Finding
	e := &Engine{Send: func(event runner.Event) { got = event.Finding }}
	e.Mask.Add("hush hush")
	long := strings.Repeat("a hush hush ", wire.MaxWhy)
	e.Tell(runner.Event{Finding: runner.Finding{
		Object: long, Query: long,
	}.Cure(long, advice.RunOn("db1", "echo hush hush").Run("hush", "hush").Say(long))})
	for i, text := range []string{got.What.String(), got.Object, got.Query, got.Advice().String()} {
		if text == "" || len(text) > wire.MaxWhy+len(wire.CutMark) || strings.Contains(text, "hush") {
			t.Errorf("part %d has %d bytes: %.60q", i, len(text), text)
		}
	}
}
