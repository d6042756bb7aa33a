package report

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/runner"
)

func TestStatusIsUnknownIfNothingElseIsWrong(t *testing.T) {
	unread := runner.Event{
		Event: runner.EventStatus, Host: "db1", State: runner.Failed, Finding: runner.Finding{Kind: runner.FaultUnknown},
	}
	noSudo := runner.Event{Event: runner.EventHost, Host: "db1",
		Failure: &runner.Failure{Problem: advice.Problem{Kind: advice.KindFailed}}}
	fault := runner.Event{Event: runner.EventStatus, Host: "db1", State: runner.Failed, Why: "a timer is stopped"}
	hosts, clusterOf := []string{"db1"}, func(string) string { return "shop" }
	for _, c := range []struct {
		events []runner.Event
		state  string
	}{
		{[]runner.Event{unread}, "unknown"}, {[]runner.Event{noSudo}, "unknown"},
		{[]runner.Event{unread, fault}, "unhealthy"},
	} {
		var text, lines strings.Builder
		for _, r := range []Reporter{Status(&text, Options{}, nil, hosts, clusterOf), StatusJSON(&lines, hosts, clusterOf)} {
			for _, e := range c.events {
				r.Event(e)
			}
			if err := r.Close(); err != nil {
				t.Fatal(err)
			}
		}
		head, _, _ := strings.Cut(lines.String(), "\n")
		if !strings.HasPrefix(text.String(), "shop: "+c.state+"\n") || !strings.Contains(head, `"ok":false`) ||
			strings.Contains(head, `"why":"unknown"`) != (c.state == "unknown") {
			t.Errorf("want %s:\n%s%s", c.state, &text, head)
		}
	}
}
