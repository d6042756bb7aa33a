package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// sided is a role whose hosts accept writes if they have an epoch.
type sided struct {
	lab    func() *lab
	epochs map[string]int64
}

func (*sided) Validate(*runner.View) {}

// Apply waits for the members on another host, and refuses on a member.
func (s *sided) Apply(ctx context.Context, t *runner.Target) error {
	if t.Host.In("postgres") {
		return runner.Refusing("the source is not prepared")
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for !t.AllLeft(t.Group("postgres")) {
		if err := modules.Pause(ctx, time.Millisecond); err != nil {
			return errors.New("there is no leader")
		}
	}
	return nil
}

func (s *sided) Side(_ context.Context, o *runner.Observer, _ bool) runner.Side {
	if epoch, is := s.epochs[o.Host.Name]; is {
		return runner.Side{Primary: o.Host.Name, Epoch: epoch}
	}
	if epoch, is := s.epochs["stopped "+o.Host.Name]; is {
		return runner.Side{Epoch: epoch, Partner: o.Partner().Name}
	}
	return runner.Side{}
}

func (*sided) Procedures() []runner.Procedure {
	return []runner.Procedure{{Name: "fence", Steps: []runner.Step{
		{Role: "sided", Action: "fence", Scope: platform.EndsTwoPrimaries},
	}}}
}

func (s *sided) Actions() []runner.Action {
	return []runner.Action{{Name: "fence", Do: func(_ context.Context, t *runner.Target) error {
		s.lab().note(fmt.Sprintf("%s sees %s at %d", t.Host.Name, t.PartnerSide.Primary, t.PartnerSide.Epoch))
		return nil
	}}}
}

const twoSides = `
all:
  hosts:
    db1: {ansible_host: 10.0.0.1, cluster: {name: paris}}
    lb1: {ansible_host: 10.0.0.2, cluster: {name: paris}}
    db4: {ansible_host: 10.0.0.4, cluster: {name: milan, standby_of: paris}}
  children:
    postgres: {hosts: {db1: {}, db4: {}}}
    balancers: {hosts: {lb1: {}}}
`

// runSides returns the lab after a run, and its failures and faults.
func runSides(t *testing.T, epochs map[string]int64, play string, adjust func(*Options)) (*lab, Summary, []string) {
	l := newLab(t)
	l.more = runner.Registry{{Name: "sided", New: func() runner.Role { return &sided{lab: l.self, epochs: epochs} }}}
	summary, problems := l.run(twoSides, play, adjust)
	if problems != "" {
		t.Fatal(problems)
	}
	var reported []string
	for _, e := range l.events {
		if e.Failure != nil {
			reported = append(reported, e.Failure.Error())
		} else if e.Event == runner.EventStatus && e.State == runner.Failed && e.Step == "" {
			reported = append(reported, e.Host+": "+e.Why)
		}
	}
	return l, summary, reported
}

func TestTwoPrimariesRefuseARun(t *testing.T) {
	const play = "- {hosts: postgres, roles: [thing]}\n"
	both := map[string]int64{"db1": 0, "db4": 7}
	l, summary, reported := runSides(t, both, play, nil)
	if len(l.log) > 0 || !summary.Kinds[advice.KindRefused] || len(reported) != 1 ||
		!strings.Contains(reported[0], "fence paris: `pgrun region-failover.yml -e to=milan -e consent=milan`") {
		t.Errorf("%+v after %q: %q", summary, l.log, reported)
	}
	if _, _, reported := runSides(t, map[string]int64{"db1": 7, "db4": 7}, play, nil); len(reported) != 1 ||
		!strings.Contains(reported[0], "choose the cluster") {
		t.Errorf("with one epoch: %q", reported)
	}
	if _, summary, reported := runSides(t, map[string]int64{"db4": 7}, play, nil); !summary.OK() {
		t.Errorf("with one primary: %q", reported)
	}
	if _, summary, reported := runSides(t, both, play, func(o *Options) { o.Limit = "db4" }); !summary.OK() {
		t.Errorf("on one side: %q", reported)
	}
}

func TestAPrimaryThatAStoppedClusterHasSupersededRefusesARun(t *testing.T) {
	const play = "- {hosts: postgres, roles: [thing]}\n"
	l, _, reported := runSides(t, map[string]int64{"db1": 0, "stopped db4": 7}, play, nil)
	if len(l.log) > 0 || len(reported) != 1 || !strings.Contains(reported[0], "`pgrun start.yml -l db4`") ||
		!strings.Contains(reported[0], "region-rejoin.yml -e consent=paris") {
		t.Errorf("after %q: %q", l.log, reported)
	}
	if _, summary, reported := runSides(t, map[string]int64{"db1": 7, "stopped db4": 0}, play, nil); !summary.OK() {
		t.Errorf("with the superseded cluster stopped: %q", reported)
	}
}

func TestTheRunThatEndsTwoPrimariesKnowsBoth(t *testing.T) {
	const play = "- {hosts: postgres, roles: [{role: sided, action: fence}]}\n"
	l, summary, reported := runSides(t, map[string]int64{"db1": 3, "db4": 7}, play, nil)
	if slices.Sort(l.log); len(reported) > 0 || !slices.Equal(l.log, []string{"db1 sees db4 at 7", "db4 sees db1 at 3"}) {
		t.Errorf("%q, %q", l.log, reported)
	}
	if summary.OK() {
		t.Error("the run succeeded, although it left both primaries")
	}
}

func TestTwoPrimariesAreAFaultOfBothSides(t *testing.T) {
	const play = "- {hosts: all, roles: [{role: thing, action: status}]}\n"
	looks := func(o *Options) { o.Check, o.Shows = true, true }
	_, _, reported := runSides(t, map[string]int64{"db1": 0, "db4": 7}, play, looks)
	const fault = ": both paris (db1) and milan (db4) accept writes"
	if len(reported) != 2 || !strings.HasPrefix(reported[0], "db1"+fault) || !strings.HasPrefix(reported[1], "db4"+fault) {
		t.Errorf("the faults are %q", reported)
	}
}

func TestAHostLearnsDuringItsWorkThatTheMembersHaveLeft(t *testing.T) {
	_, summary, reported := runSides(t, nil, "- {hosts: 'db1,lb1', roles: [sided]}\n", nil)
	if summary.Kinds[advice.KindFailed] || len(reported) != 1 || !summary.Kinds[advice.KindRefused] {
		t.Errorf("%+v: %q", summary, reported)
	}
}
