package report

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/runner"
)

func TestFaultsShowTheirCodeAndCommands(t *testing.T) {
	const escape = "\x1b[2J"
	f := runner.Finding{Code: "stuck", Object: "a" + escape, Query: "SELECT\n1" + escape}.
		Cure("it hangs", advice.RunOn("db1", "true"+escape).Say(", then ").Run("site.yml"+escape))
	e := runner.Event{
		Event: runner.EventStatus, State: runner.Failed, Step: platform.StepDiagnosis, Host: "db1", Why: f.String(),
		Finding: f,
	}
	const data = `"code":"stuck","object":"a","commands":[{"command":"true","host":"db1"},` +
		`{"command":"pgrun site.yml","args":["site.yml"]}],"query":"SELECT\n1","headline":"it hangs"}`
	const text = "db1: it hangs [stuck] Query: SELECT 1 Run on db1: true Then run: pgrun site.yml (see docs/" +
		"troubleshooting.md#stuck)"
	var out strings.Builder
	hosts, cluster := []string{"db1"}, func(string) string { return "orders" }
	for r, want := range map[Reporter]string{
		JSON(&out): data, StatusJSON(&out, hosts, cluster): data,
		Plain(&out, Options{}): text, Status(&out, Options{}, nil, hosts, cluster): text,
	} {
		out.Reset()
		r.Event(e)
		r.Event(runner.Event{Event: runner.EventRecap})
		if err := r.Close(); err != nil {
			t.Fatal(err)
		}
		got := strings.Join(strings.Fields(out.String()), " ")
		if !strings.Contains(got, want) || strings.Contains(got, "[2J") || strings.Contains(got, "finding") {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
