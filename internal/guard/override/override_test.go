package override_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/runner"
)

// warningRecorder is an engine that can only warn.
type warningRecorder struct {
	runner.Engine
	warnings []string
}

func (w *warningRecorder) Warn(what advice.Text) { w.warnings = append(w.warnings, what.String()) }

func findRisks(given string, check bool) (*override.Risks, *runner.Target, *warningRecorder) {
	engine := &warningRecorder{}
	t := runner.NewTarget(&runner.Observer{Given: map[string]string{"ignore": given}}, engine, check, 0)
	var risks override.Risks
	risks.Add(t.Observer, override.Option{Variable: "ignore", Value: "files"},
		runner.Refusing("a file is missing").Because("its rows are lost").Next("choose another backup"))
	risks.Add(t.Observer, override.Force(), nil)
	risks.Add(t.Observer, override.Option{Variable: "ignore", Value: "hosts"},
		runner.Refusing("db9 is silent").Because("it may run").Next("power it off"))
	return &risks, t, engine
}

func TestEachRiskIsRefusedOrWarnedOf(t *testing.T) {
	const (
		offer = "; or, to accept all that is refused above, run this again with -e ignore=files,hosts"
		files = "accepted by -e ignore=files: a file is missing: its rows are lost"
		hosts = "accepted by -e ignore=hosts: db9 is silent: it may run"
	)
	for _, c := range []struct {
		given, refusal string
		warnings       []string
	}{
		{"", "a file is missing: its rows are lost\ndb9 is silent: it may run: choose another backup; power it off" +
			offer, nil},
		{"files", "db9 is silent: it may run: power it off" + offer, []string{files}},
		{"hosts,files", "", []string{files, hosts}},
	} {
		risks, target, engine := findRisks(c.given, false)
		var refusal string
		if err := risks.Settle(target); runner.IsRefused(err) {
			refusal = err.Error()
		}
		if refusal != c.refusal || !slices.Equal(engine.warnings, c.warnings) {
			t.Errorf("ignore=%s: refusal %q, warnings %q", c.given, refusal, engine.warnings)
		}
	}
}

func TestPreviewRefusesOnlyARealRun(t *testing.T) {
	risks, target, engine := findRisks("", true)
	if err := risks.Preview(target); err != nil {
		t.Fatal(err)
	}
	if len(engine.warnings) != 2 {
		t.Errorf("warnings: %q", engine.warnings)
	}
	risks, target, _ = findRisks("", false)
	if _, ok := errors.AsType[*override.Error](risks.Preview(target)); !ok {
		t.Error("a real run is not refused")
	}
}
