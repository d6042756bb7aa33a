package engine

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

func TestEventsOfAStepHaveItsLabel(t *testing.T) {
	for want, change := range map[modules.Label]modules.Change{
		{}:                                {},
		modules.VerbDrop.Of("name"):       {Label: modules.Label{Verb: modules.VerbDrop}},
		modules.VerbDrop.Of("role ***"):   {Label: modules.VerbDrop.Of("role classified")},
		modules.VerbWait.Of(`for "name"`): {Waits: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			events := make(chan runner.Event, 10)
			e := &Engine{Send: func(event runner.Event) { events <- event }}
			e.Mask.Add("classified")
			change.Apply = func(ctx context.Context, _ modules.Host) error { return modules.Pause(ctx, time.Minute) }
			if err := e.For("role", "").Ensure(t.Context(), modules.Always("name", change)); err != nil {
				t.Fatal(err)
			}
			for _, kind := range []string{runner.EventStart, runner.EventStep} {
				if got := <-events; got.Event != kind || got.Label != want {
					t.Errorf("got %s with %+v, want %s with %+v", got.Event, got.Label, kind, want)
				}
			}
		})
	}
}

func TestQuietSkipIsInternal(t *testing.T) {
	var got runner.Event
	e := &Engine{Send: func(event runner.Event) { got = event }}
	runner.NewTarget(nil, e.For("role", ""), true, 0).SkipQuietly(t.Context(), "step", "why")
	if got.State != runner.Skipped || got.Why != "why" || !got.Label.IsInternal {
		t.Errorf("%+v", got)
	}
}
