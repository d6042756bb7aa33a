package cost

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/costrule"
)

func TestAFailedEstimateIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, measure := range map[string]func(context.Context, *costrule.Estimate) error{
			"fails":  func(context.Context, *costrule.Estimate) error { return errors.New("down") },
			"panics": func(context.Context, *costrule.Estimate) error { panic("bug") },
			"hangs":  func(context.Context, *costrule.Estimate) error { <-t.Context().Done(); return nil },
		} {
			items := costrule.Rule{Keys: "a.*", Measure: measure}.Evaluate(t.Context(), nil,
				[]runner.KeyChange{{Key: "a.b"}, {Key: "c"}})
			if len(items) != 1 || items[0].Key != "a.b" || !strings.Contains(items[0].Text, "unknown") {
				t.Errorf("%s: %+v", name, items)
			}
		}
	})
}

func TestMergeAddsUpHosts(t *testing.T) {
	got := Merge([]costrule.Item{
		{Key: "a", Host: "lb1", Text: costrule.Sessions + " on " + costrule.Hosts, Sessions: 2},
		{Key: "b", Host: "lb1", Text: costrule.Sessions, Sessions: costrule.Unknown},
		{Key: "a", Host: "lb2", Text: costrule.Sessions + " on " + costrule.Hosts, Sessions: 3, IsEndless: true},
	})
	if !slices.Equal(got, []runner.Cost{
		{Key: "a", Text: "5 open sessions on lb1, lb2", Outage: runner.EndlessOutage},
		{Key: "b", Text: "an unknown number of sessions"},
	}) {
		t.Errorf("%+v", got)
	}
}

func TestConditionsHoldInOneDirection(t *testing.T) {
	for _, x := range []struct {
		when                    costrule.Condition
		before, after, fallback string
	}{
		{IsLowered, "90", "", "14"},
		{IsLowered, "", "30m", "24h"},
		{IsDisabled, "", "'OFF'", ""},
		{Becomes(""), "", `""`, "Sun 01:00"},
		{HasLostEntry, "[{port: 1}, {port: 2}]", "[{port: 2}]", ""},
		{HasLostEntry, "[a]", "", ""},
		{HasLostAddresses, "[10.0.0.0/8]", "[10.0.0.0/16]", ""},
	} {
		if !x.when.IsMet(runner.KeyChange{Old: x.before, New: x.after, Default: x.fallback}) ||
			x.when.IsMet(runner.KeyChange{Old: x.after, New: x.before, Default: x.fallback}) {
			t.Errorf("%q to %q", x.before, x.after)
		}
	}
}
