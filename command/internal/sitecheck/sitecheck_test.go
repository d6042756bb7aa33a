package sitecheck

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

func newFault(host string, f runner.Finding) runner.Event {
	f = f.Cure("it is down", advice.Run("site.yml"))
	return runner.Event{Host: host, Role: "patroni", Why: f.String(), Finding: f}
}

func TestOutcomeIsAddedToTheFault(t *testing.T) {
	step := func(verb modules.Verb) runner.Event {
		return runner.Event{Event: runner.EventStep, Host: "db1", State: runner.Changed, Label: verb.Of("x")}
	}
	for want, c := range map[string]struct {
		event  runner.Event
		err    error
		isLate bool
	}{
		"site.yml would update x": {event: step(modules.VerbUpdate)},
		"Nothing else":            {event: step(modules.VerbStart)},
		"stops: run `rm`": {event: runner.Event{Host: "db1",
			Failure: &runner.Failure{Problem: advice.Problem{What: advice.Say("run `rm`")}}}},
		"needs the secrets": {err: errors.New("gone")},
		"did not finish":    {isLate: true},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		faults := []runner.Event{newFault("db1", runner.Finding{Code: fault.ServiceDown})}
		Explain(ctx, faults, func(_ context.Context, _ string, report func(runner.Event)) error {
			if report(c.event); c.isLate {
				cancel()
			}
			return c.err
		})
		cancel()
		if why := faults[0].Why; !strings.Contains(why, want) || !strings.Contains(why, "run `pgrun site.yml`") {
			t.Errorf("got %q, want %q", why, want)
		}
	}
}

func TestOnlyUnexplainedHostsAreChecked(t *testing.T) {
	down := runner.Finding{Code: fault.MemberDown, Object: "db1", Broken: true}
	faults := []runner.Event{
		newFault("db1", down), newFault("db2", down), newFault("db3", runner.Finding{Code: fault.ServiceDown}),
		newFault("db3", runner.Finding{Code: fault.StartFailed, Kind: runner.FaultCause}),
	}
	var checked []string
	for _, some := range [][]runner.Event{faults, faults[1:], nil} {
		Explain(t.Context(), some, func(_ context.Context, limit string, _ func(runner.Event)) error {
			checked = append(checked, limit)
			return nil
		})
	}
	if len(checked) != 1 || checked[0] != "db1" {
		t.Errorf("checked %q", checked)
	}
}

func TestOnlyAMissingMemberWouldWaitForEtcd(t *testing.T) {
	noQuorum := newFault("db1", runner.Finding{Code: fault.EtcdNoQuorum, Hosts: []string{"db2", "db3"}})
	down := runner.Finding{Code: fault.ServiceDown}
	for name, c := range map[string]struct {
		faults []runner.Event
		want   bool
	}{
		"a missing member":  {[]runner.Event{newFault("db2", down), noQuorum}, true},
		"another host":      {[]runner.Event{newFault("lb1", down), noQuorum}, false},
		"etcd has a quorum": {[]runner.Event{newFault("db2", down)}, false},
	} {
		if got := WouldWaitForEtcd(c.faults); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
