package patroni

import (
	"strconv"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/runner"
)

func TestPresetsKeepPatronisRule(t *testing.T) {
	for name := range member.Presets() {
		if key, message := (&Role{RTO: name}).resolveTiming().Problem(); key != "" {
			t.Errorf("%s: %s: %s", name, key, message)
		}
	}
}

func TestTimingProblems(t *testing.T) {
	for _, c := range []struct {
		role Role
		key  string
	}{
		{Role{RTO: "norm"}, ""},
		{Role{RTO: "norm", TTL: 24, RetryTimeout: 10}, "ttl"},
		{Role{RTO: "fast", TTL: 15}, "ttl"},
		{Role{RTO: "fast", RetryTimeout: 8}, "ttl"},
		{Role{RTO: "norm", RetryTimeout: 2}, "retry_timeout"},
		{Role{RTO: "norm", LoopWait: -1}, "loop_wait"},
		{Role{RTO: "norm", PrimaryStartTimeout: -1}, ""},
		{Role{RTO: "norm", PrimaryStartTimeout: -2}, "primary_start_timeout"},
	} {
		if key, message := c.role.resolveTiming().Problem(); key != c.key {
			t.Errorf("%+v: %s: %s, want %q", c.role.resolveTiming(), key, message, c.key)
		}
	}
	if key := (&Role{RTO: "fast", RetryTimeout: 8}).keyToReport("ttl"); key != "retry_timeout" {
		t.Errorf("the rule is reported at %s, which the operator did not write", key)
	}
}

// A watchdog that expires before Patroni's next keepalive resets a healthy leader.
func TestTheWatchdogWaitsForARoundOfTheLoop(t *testing.T) {
	for _, c := range []struct {
		role Role
		want string // the margin, or the problem
	}{
		{Role{RTO: "fast", WatchdogSafetyMargin: 5}, "5"},
		{Role{RTO: "norm", WatchdogSafetyMargin: 15}, "15"},
		{Role{RTO: "norm", WatchdogSafetyMargin: 16}, "one Patroni HA loop may take 15 s; use a value from 0 to 15"},
		{Role{RTO: "norm", WatchdogSafetyMargin: -1}, "-1"},
		{Role{RTO: "norm", WatchdogSafetyMargin: -2}, "use a value from 0 to 15"},
		{Role{RTO: "norm", LoopWait: 10, WatchdogSafetyMargin: -1}, "use a value from 0 to 10"},
		{Role{RTO: "fast", LoopWait: 14, RetryTimeout: 3, WatchdogSafetyMargin: 5}, "3"},
	} {
		var problems []string
		v := runner.NewView("orders", runner.Peer{}, nil, nil, func(_, message string, _ bool) { problems = append(problems, message) })
		if c.role.validateMargin(v); len(problems) == 0 {
			problems = []string{strconv.Itoa(c.role.effectiveMargin())}
		}
		if len(problems) != 1 || !strings.HasSuffix(problems[0], c.want) {
			t.Errorf("%s, loop_wait %d, margin %d: %q, want %q", c.role.RTO, c.role.LoopWait, c.role.WatchdogSafetyMargin, problems, c.want)
		}
	}
}

func TestPrimaryStartTimeout(t *testing.T) {
	for given, want := range map[int]int{0: 25, -1: 0, 7: 7} {
		if got := (&Role{RTO: "norm", PrimaryStartTimeout: given}).resolveTiming().PrimaryStartTimeout; got != want {
			t.Errorf("%d gives %d, want %d", given, got, want)
		}
	}
}
