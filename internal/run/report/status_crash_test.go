package report

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/runner"
)

func TestACrashComesBeforeFaultsAndFacts(t *testing.T) {
	var out strings.Builder
	hosts, cluster := []string{"db1"}, func(string) string { return "orders" }
	for _, r := range []Reporter{Status(&out, Options{}, nil, hosts, cluster), StatusJSON(&out, hosts, cluster)} {
		out.Reset()
		r.Event(runner.Event{Event: runner.EventStatus, Host: "db1", Role: "patroni", Step: "role", Why: "leader"})
		r.Event(runner.Event{Event: runner.EventStatus, Host: "db1", State: runner.Failed, Why: "a fault"})
		r.Event(runner.Event{Event: runner.EventNote, Host: "db1", Step: observed.CrashSubject, Why: "it crashed"})
		if err := r.Close(); err != nil {
			t.Fatal(err)
		}
		if text := out.String(); strings.Count(text, "it crashed") != 1 ||
			!strings.Contains(strings.Split(text, "\n")[1], "it crashed") {
			t.Error(text)
		}
	}
}
