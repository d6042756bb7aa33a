package patroni_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
)

// newRoutes returns the answer of a balancer that reaches all members but those named.
func newRoutes(balancer string, cut ...string) queries.Listing {
	a := queries.Listing{Host: balancer, Value: map[string]string{}}
	for _, name := range []string{"db1", "db2", "db3"} {
		a.Value[name] = queries.Reachable
	}
	for _, name := range cut {
		a.Value[name] = "port 5432 does not respond"
	}
	return a
}

func answerWith[T any](answers ...consult.Answer[T]) consult.Controller {
	return consult.Fake(func(context.Context, consult.Request) ([]consult.Answer[T], error) { return answers, nil })
}

func TestSwitchoverAsksTheBalancers(t *testing.T) {
	lacking := newRoutes("lb1")
	delete(lacking.Value, "db2")
	for name, c := range map[string]struct {
		routes                    []queries.Listing
		to, picks, refuses, warns string
	}{
		"all are reached":  {routes: []queries.Listing{newRoutes("lb1")}, picks: "to db2 or db3"},
		"one is cut off":   {routes: []queries.Listing{newRoutes("lb1"), newRoutes("lb2", "db2")}, picks: "to db3"},
		"one is not known": {routes: []queries.Listing{lacking}, picks: "to db3"},
		"the named one is cut off": {routes: []queries.Listing{newRoutes("lb1"), newRoutes("lb2", "db2")}, to: "db2",
			refuses: "db2 cannot be reached from the balancer lb2 (port 5432 does not respond)"},
		"each from another balancer": {routes: []queries.Listing{newRoutes("lb1", "db3"), newRoutes("lb2", "db2")},
			refuses: "there is no replica that could take over: db2 cannot be reached from the balancer lb2"},
		"the leader too":     {routes: []queries.Listing{newRoutes("lb1", "db1", "db2")}, picks: "to db3"},
		"HAProxy is stopped": {routes: []queries.Listing{newRoutes("lb1"), {Host: "lb2"}}, picks: "to db2 or db3"},
		"a balancer is down": {routes: []queries.Listing{newRoutes("lb1", "db3"), {Host: "lb2", Unknown: "no route"}},
			picks: "to db2", warns: "it was not checked whether lb2 can reach the next leader of orders: no route"},
		"a balancer is cut off": {routes: []queries.Listing{newRoutes("lb1"), newRoutes("lb2", "db1", "db2", "db3")},
			picks: "to db2 or db3", warns: "the balancer lb2 reaches no member"},
		"the only balancer is cut off": {routes: []queries.Listing{newRoutes("lb1", "db1", "db2", "db3")},
			refuses: "there is no replica that could take over"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, in := newMachine(t, "db1"), threeMembers(nil)
				apply(t, in, "db1", m, false)
				in.Given = map[string]string{"to": c.to}
				target, steps := in.Target(t, "db1", "patroni", m, true)
				target.Controller = answerWith(c.routes...)
				err := in.Action(t, "db1", "patroni", "switchover").Do(t.Context(), target)
				if runner.IsRefused(err) != (c.refuses != "") || !strings.Contains(fmt.Sprint(err), c.refuses) {
					t.Fatalf("%v, want the refusal %q", err, c.refuses)
				}
				if plans := fmt.Sprint(steps.Planned()); c.picks != "" && !strings.Contains(plans, c.picks+";") {
					t.Errorf("the plan is %q, want %q", plans, c.picks)
				}
				if got := strings.Join(steps.Warnings(), "\n"); !strings.HasPrefix(got, c.warns) || (got == "") != (c.warns == "") {
					t.Errorf("warnings %q, want %q", got, c.warns)
				}
			})
		})
	}
}

func TestRunsRefuseEarlyWithoutASuccessor(t *testing.T) {
	m, in := newMachine(t, "db1"), threeMembers(nil)
	apply(t, in, "db1", m, false)
	for _, c := range []struct {
		cut     []string
		refused bool
	}{{nil, false}, {[]string{"db2"}, false}, {[]string{"db2", "db3"}, true}, {[]string{"db1", "db2", "db3"}, false}} {
		o := in.Observer(t, "db1", "patroni", m)
		o.Controller = answerWith(newRoutes("lb1", c.cut...))
		for _, action := range []string{"restart", "upgrade"} {
			err := in.Action(t, "db1", "patroni", action).Early(t.Context(), o)
			if runner.IsRefused(err) != c.refused || err != nil && !c.refused {
				t.Errorf("%s without %v: %v", action, c.cut, err)
			}
		}
	}
}

func TestDrillNeedsEveryCandidate(t *testing.T) {
	m, in := newMachine(t, "db1"), threeMembers(nil)
	apply(t, in, "db1", m, false)
	for kill, refused := range map[string]bool{"leader": true, "replica": false} {
		in.Given = map[string]string{"kill": kill}
		target, _ := in.Target(t, "db1", "patroni", m, true)
		target.Controller = answerWith(newRoutes("lb1", "db3"))
		err := in.Action(t, "db1", "patroni", "open-drill").Do(t.Context(), target)
		if runner.IsRefused(err) != refused || err != nil && !strings.Contains(err.Error(), "db3 cannot be reached") {
			t.Errorf("--kill %s: %v", kill, err)
		}
	}
}

func TestSwitchoverEmptiesOnlyExpendableTables(t *testing.T) {
	for expendable, isRefused := range map[string]bool{
		"[]": true, "[app.public.cart, shop.*]": true, "[app.public.carts]": false, `["app.public.*"]`: false, "[all]": false,
	} {
		m, in := newMachine(t, "db1"), threeMembers(map[string]string{"patroni": "lose_unlogged: " + expendable})
		apply(t, in, "db1", m, false)
		m.catalogs.Databases = []census.Database{{Name: "app", AllowsConnections: true, Content: census.Content{
			Unlogged: []census.Unlogged{{Name: "public.carts", HasData: true}, {Name: "public.unused"}},
		}}}
		target, steps := in.Target(t, "db1", "patroni", m, true)
		err := in.Action(t, "db1", "patroni", "switchover").Do(t.Context(), target)
		text := fmt.Sprint(err, steps.Warnings())
		if runner.IsRefused(err) != isRefused || strings.Contains(text, "carts") != isRefused ||
			strings.Contains(text, "unused") {
			t.Errorf("%s: %s", expendable, text)
		}
	}
}

func TestSwitchoverAfterWhichNobodyCanWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, in := newMachine(t, "db1"), threeMembers(nil)
		apply(t, in, "db1", m, false)
		switched := make(chan struct{})
		m.Answer(func(command modules.Command) (string, error) {
			if !strings.Contains(string(command.Stdin), "write probe") {
				return m.psql(command)
			}
			select {
			case <-switched:
				return "", fake.Exit(2, "server closed the connection")
			default:
				return "", nil
			}
		}, "/usr/lib/postgresql/17/bin/psql")
		m.Handle("POST", "http://10.0.0.11:8008/switchover", func(modules.Request) (*modules.Response, error) {
			m.serve("db2")
			close(switched)
			return &modules.Response{Status: 200}, nil
		})
		target, steps := in.Target(t, "db1", "patroni", m, false)
		err := in.Action(t, "db1", "patroni", "switchover").Do(t.Context(), target)
		if !strings.Contains(fmt.Sprint(err), "the leader is now db2, but") || len(steps.Changed()) != 1 {
			t.Errorf("%v\n%s", err, steps)
		}
	})
}

// The cluster is paused and has no leader key. db1 was the leader, and its Patroni is gone.
func TestForcedResumeMakesNoSecondPrimary(t *testing.T) {
	for name, c := range map[string]struct {
		host, force, recovery, db1, want string
		leftOut                          []string
		listens                          bool
	}{
		"its PostgreSQL is down":  {host: "db2", want: "-e force=true"},
		"that is accepted":        {host: "db2", force: "true"},
		"it is lost":              {host: "db2", force: "true", leftOut: []string{"db1"}},
		"it finds nothing itself": {host: "db1", force: "true"},
		"it finds a replica":      {host: "db1", force: "true", recovery: "true", listens: true},
		"it finds a primary":      {host: "db1", force: "true", recovery: "false", want: "second primary"},
		"it cannot log in":        {host: "db1", force: "true", listens: true, want: "second primary"},
		"it is not in the run": {host: "db2", force: "true", leftOut: []string{"db1"}, listens: true,
			want: "second primary"},
		"it lacks the leader key": {host: "db2", force: "true", want: "second primary",
			db1: `{"state":"running","role":"primary","pause":true}`},
	} {
		m, in := newMachine(t, "db1"), threeMembers(nil)
		apply(t, in, "db1", m, false)
		in.Given, in.LeftOut = map[string]string{"force": c.force}, c.leftOut
		m.Handle("GET", "http://10.0.0.11:8008/*", func(modules.Request) (*modules.Response, error) {
			if c.db1 == "" {
				return nil, errors.New("connection refused")
			}
			return &modules.Response{Status: 200, Body: []byte(c.db1)}, nil
		})
		for _, host := range []string{"12", "13"} {
			m.Serve("GET", "http://10.0.0."+host+":8008/cluster", 200, `{"pause":true,"members":[{"name":"db2"}]}`)
		}
		if !c.listens {
			m.Handle("GET", "tcp://10.0.0.11:5432", func(modules.Request) (*modules.Response, error) {
				return nil, errors.New("connection refused")
			})
		}
		m.Say(c.recovery, "/usr/lib/postgresql/17/bin/psql")
		resume := in.Action(t, c.host, "patroni", "resume")
		target, steps := in.Target(t, c.host, "patroni", m, true)
		due, err := resume.Due(t.Context(), target.Observer)
		if due != "" {
			err = resume.Before(t.Context(), target.Observer)
		}
		if runner.IsRefused(err) != (c.want != "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
		if due == "" || err != nil {
			continue
		}
		err = resume.Do(t.Context(), target)
		if got := strings.Join(steps.Warnings(), "\n"); err != nil || !strings.Contains(got, "has not received are lost") {
			t.Errorf("%s: %v, warnings %q", name, err, got)
		}
	}
}

func TestForcedResumeAsksALeaderThatOnlyTheControllerReaches(t *testing.T) {
	for want, answer := range map[string]queries.Objection{
		"a second primary":           {Host: "db1", Value: runner.Refusing("PostgreSQL on db1 accepts writes")},
		"unknown whether PostgreSQL": {Host: "db1", Unknown: "is unreachable"},
		"has not received are lost":  {Host: "db1"},
	} {
		m, in := newMachine(t, "db1"), threeMembers(nil)
		apply(t, in, "db1", m, false)
		in.Given, in.LeftOut = map[string]string{"force": "true"}, []string{"db1"}
		for _, url := range []string{"http://10.0.0.11:8008/*", "tcp://10.0.0.11:5432"} {
			m.Handle("GET", url, func(modules.Request) (*modules.Response, error) { return nil, errors.New("timeout") })
		}
		for _, host := range []string{"12", "13"} {
			m.Serve("GET", "http://10.0.0."+host+":8008/cluster", 200, `{"pause":true,"members":[{"name":"db2"}]}`)
		}
		target, steps := in.Target(t, "db2", "patroni", m, true)
		target.Controller = answerWith(answer)
		err := in.Action(t, "db2", "patroni", "resume").Do(t.Context(), target)
		if got := fmt.Sprint(err, steps.Warnings()); runner.IsRefused(err) != (answer.Value != nil) ||
			!strings.Contains(got, want) {
			t.Errorf("with %+v: %s", answer, got)
		}
		target.Controller = nil
		err = in.Action(t, "db2", "patroni", "resume").Do(t.Context(), target)
		if !strings.Contains(fmt.Sprint(err), "without a controller") {
			t.Errorf("without a controller: %v", err)
		}
	}
}
