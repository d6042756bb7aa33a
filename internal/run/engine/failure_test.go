package engine

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/advice"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

func TestPartsOfRefusals(t *testing.T) {
	lags := runner.Refusing("db2 lags").Because("rows would be lost").Next("wait").Next("or reinit")
	for want, err := range map[string]error{
		"db2 lags|rows would be lost|wait|or reinit":            lags,
		"gate: db2 lags|rows would be lost|wait|or reinit":      runner.Refuse("gate: %w", lags),
		"db2 lags|rows would be lost|wait|or reinit|see status": modules.Hint(lags, "see status"),
		"db2 lags|rows would be lost|wait|or reinit (twice)":    fmt.Errorf("%w (twice)", lags),
		"stop: db2 lags|rows would be lost: it is last|wait|or reinit|run again": runner.Refusing("stop: %w", lags).
			Because("it is last").Next("run again"),
		"paused (twice)|":        fmt.Errorf("%w (twice)", runner.Refusing("paused")),
		"paused|by ann (twice)":  fmt.Errorf("%w (twice)", runner.Refusing("paused").Because("by ann")),
		"paused||resume":         modules.Hint(runner.Refuse("paused"), "resume"),
		lags.Error() + "\nfull|": errors.Join(lags, errors.New("full")),
		"|":                      modules.Hint(errors.New("no refusal"), "resume"),
	} {
		f := (&Engine{}).Failure(err)
		if got := strings.Join(append([]string{f.What, f.Why}, f.Next...), "|"); got != want || f.Error != err.Error() {
			t.Errorf("got %q and the error %q, want %q", got, f.Error, want)
		}
	}
	if !slices.Equal(lags.Steps, []string{"wait", "or reinit"}) {
		t.Errorf("the refusal was changed: %q", lags.Steps)
	}
}

func TestPartsAreMaskedAndCut(t *testing.T) {
	e := &Engine{}
	e.Mask.Add("hush-hush")
	long := strings.Repeat("a hush-hush ", wire.MaxError)
	f := e.Failure(runner.Refusing("%s", long).Because("%s", long).Next("%s", long).Next("%s", long))
	for i, text := range []string{f.What, f.Why, strings.Join(f.Next, "")} {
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
		What: long, Object: long, Query: long, Advice: advice.RunOn("db1", "echo hush hush").Run("hush", "hush").Say(long),
	}})
	for i, text := range []string{got.What, got.Object, got.Query, got.Advice.String()} {
		if text == "" || len(text) > wire.MaxWhy+len(wire.CutMark) || strings.Contains(text, "hush") {
			t.Errorf("part %d has %d bytes: %.60q", i, len(text), text)
		}
	}
}
