package report

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

// What comes at the end fits on a screen or two, however many hosts there are.
func TestTheEndIsShort(t *testing.T) {
	yes, no := true, false
	hosts := map[string]runner.Counts{}
	var events []runner.Event
	for i, host := range numberedHosts("db%d", 1, 300) {
		hosts[host] = runner.Counts{Changed: min(i, 40), Unchanged: 7}
		told := runner.Event{Host: host, Role: "patroni", Why: "PostgreSQL 17.11 -> 17.12", MS: int64(i)}
		for _, kind := range []string{runner.EventReport, runner.EventPlan, runner.EventDue, runner.EventWarning} {
			told.Event = kind
			if kind == runner.EventWarning {
				told.Why = fmt.Sprint(host, " is odd")
			}
			events = append(events, told)
		}
	}
	got := renderEvents(t, Options{}, append(events, runner.Event{Event: runner.EventRecap, OK: &yes, Check: &no,
		Hosts: hosts}))
	if lines := strings.Count(got, "\n"); lines > 100 {
		t.Errorf("%d lines", lines)
	}
	for _, want := range []string{
		"\nREPORT\n  db[1:300]  PostgreSQL 17.11 -> 17.12\n  longest gap between two writes: 0.3 s, during the step on " +
			"db300\n",
		"  db20 is odd\n  and 280 more\n\nRECAP\n",
		"  db[41:300]                 40          7        0       0\n",
		"  22 more, in sum           609        154        0       0\n",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in:\n%s", want, got)
		}
	}
}
