package harness

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/report"
)

func TestAdviceIsReadBackFromScreen(t *testing.T) {
	for _, hint := range []string{
		"run `pgrun site.yml -i x`", "to end it, run `sudo a; b` on 10.0.0.1, then run `pgrun site.yml`",
		"run `a` on 10.0.0.1, which ends it; or wait", "`pgrun logs` shows more", "as postgres: `a b`",
	} {
		var screen strings.Builder
		shown := report.Plain(&screen, report.Options{Color: true})
		shown.Event(runner.Event{Event: runner.EventHost, Host: "db1", Failure: &runner.Failure{Error: "x", Hint: hint}})
		if err := shown.Close(); err != nil {
			t.Fatal(err)
		}
		if got := inlineCommands(screen.String()); !hasWords(got, "x: "+hint) || hasWords(got, hint+" again") {
			t.Errorf("%s is read as:\n%s", hint, got)
		}
	}
}
