package report

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/runner"
)

func TestAClusterIsStoppedIfAllHostsThatRespondAre(t *testing.T) {
	stopped := runner.Event{Event: runner.EventStatus, State: runner.Failed, Finding: runner.Finding{Stopped: true}}
	for _, c := range []struct {
		other runner.Event
		want  string
	}{
		{stopped, "stopped"},
		{runner.Event{Event: runner.EventHost,
			Failure: &runner.Failure{Problem: advice.Problem{Kind: advice.KindUnreachable}}}, "stopped"},
		{runner.Event{Event: runner.EventStatus, Step: "role", Why: "leader"}, "unhealthy"},
		{runner.Event{Event: runner.EventStatus, State: runner.Failed}, "unhealthy"},
	} {
		var out strings.Builder
		hosts, clusterOf := []string{"db1", "db2"}, func(string) string { return "orders" }
		stopped.Host, c.other.Host = "db1", "db2"
		for _, r := range []Reporter{Status(&out, Options{}, nil, hosts, clusterOf), StatusJSON(&out, hosts, clusterOf)} {
			r.Event(stopped)
			r.Event(c.other)
			r.Close()
		}
		inJSON := strings.Contains(out.String(), `"why":"stopped"`)
		if !strings.HasPrefix(out.String(), "orders: "+c.want) || inJSON != (c.want == "stopped") {
			t.Errorf("want %s:\n%s", c.want, &out)
		}
	}
}
