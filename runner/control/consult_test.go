package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
)

// consulted is a role whose hosts answer the questions of a gate.
type consulted struct{}

func (*consulted) Validate(*runner.View) {}

func (*consulted) Apply(context.Context, *runner.Target) error { return nil }

func (*consulted) Actions() []runner.Action {
	say := func(words string) func(context.Context, *runner.Observer) (queries.ByName, error) {
		return func(_ context.Context, o *runner.Observer) (queries.ByName, error) {
			return queries.ByName{"db1": words + o.Host.Name}, nil
		}
	}
	return []runner.Action{
		runner.Answering(queries.Routes, say("seen by ")), runner.Answering(queries.Versions, say("held by ")),
		runner.Answering("failing", func(context.Context, *runner.Observer) (queries.ByName, error) {
			return nil, errors.New("it is busy")
		}),
		platform.Objecting(queries.Idle, func(context.Context, *runner.Observer) error { return runner.Refusing("no") }),
		{Name: "private", Show: runner.Answering("private", say("leaked by ")).Show},
	}
}

// consulter is a role whose early gate consults the other hosts.
type consulter struct {
	lab    func() *lab
	action consult.Query[queries.ByName]
}

func (*consulter) Validate(*runner.View) {}

func (*consulter) Apply(context.Context, *runner.Target) error { return nil }

func (c *consulter) Actions() []runner.Action {
	return []runner.Action{{
		Name: "roll", OneByOne: true, Do: func(context.Context, *runner.Target) error { return nil },
		Early: func(ctx context.Context, o *runner.Observer) error {
			answers, err := c.action.Ask(ctx, o.Controller)
			for _, a := range answers {
				c.lab().note(a.Host + ": " + a.Value["db1"] + a.Unknown)
			}
			return err
		},
	}}
}

func TestGatesConsultHostsOutsideTheRun(t *testing.T) {
	const both = "lb1: seen by lb1, lb2: seen by lb2"
	for name, c := range map[string]struct {
		action                   consult.Query[queries.ByName]
		hosts, limit, down, want string
	}{
		"no play has them": {action: queries.Routes, hosts: "db1", want: both},
		"--limit":          {action: queries.Routes, hosts: "all", limit: "db1", want: both},
		"it is asked too":  {action: queries.Routes, hosts: "lb1", want: both},
		"one is down": {action: queries.Routes, hosts: "db1", down: "lb2",
			want: "lb1: seen by lb1, lb2: no route to host"},
		"versions": {action: queries.Versions, hosts: "all", limit: "db1",
			want: "lb1: held by lb1, lb2: held by lb2"},
		"they fail":        {action: "failing", hosts: "db1", want: "lb1: it is busy, lb2: it is busy"},
		"any other action": {action: "private", hosts: "db1"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			l.down, l.more = []string{c.down}, runner.Registry{
				{Name: "consulted", Group: "poolers", New: func() runner.Role { return &consulted{} }},
				{Name: "consulter", New: func() runner.Role { return &consulter{l.self, c.action} }},
				{Name: "bystander", Group: "servers", New: func() runner.Role { return &bystander{} }},
			}
			summary, problems := l.run(pooled, fmt.Sprintf("- {hosts: %s, roles: [{role: consulter, action: roll}]}\n", c.hosts),
				func(o *Options) { o.Limit = c.limit })
			if got := strings.Join(l.log, ", "); got != c.want || !summary.OK() {
				t.Errorf("got %q, want %q; %+v %s", got, c.want, summary, problems)
			}
		})
	}
}

func TestNoSelectionDropsTheHoldingOfClients(t *testing.T) {
	const plays = "- {hosts: poolers, roles: [pooler], tags: [front]}\n- {hosts: servers, roles: [server], tags: [back]}\n"
	for name, choose := range map[string]func(*Options){
		"--tags":      func(o *Options) { o.Tags = []string{"back"} },
		"--skip-tags": func(o *Options) { o.SkipTags = []string{"front"} },
		"--limit":     func(o *Options) { o.Limit = "db1,lb2" },
	} {
		l := newLab(t)
		l.addPoolers(nil)
		summary, problems := l.run(pooled, plays, choose)
		if len(l.log) != 5 || !summary.OK() {
			t.Fatalf("%s: %q %s", name, l.log, problems)
		}
		slices.Sort(l.log[:2])
		slices.Sort(l.log[3:])
		if got := strings.Join(l.log, ", "); got != "lb1 hold, lb2 hold, db1 hands over, lb1 release, lb2 release" {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestAnObjectionRefusesInAPlaybook(t *testing.T) {
	l := newLab(t)
	l.more = runner.Registry{{Name: "consulted", Group: "poolers", New: func() runner.Role { return &consulted{} }}}
	summary, problems := l.run(pooled, "- {hosts: poolers, roles: [{role: consulted, action: idle}]}\n", nil)
	if !summary.Kinds[advice.KindRefused] {
		t.Errorf("%+v %s", summary, problems)
	}
}
