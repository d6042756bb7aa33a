package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/runner"
)

// store is a role that stores procedure state, and declares a procedure made of the scripted role's actions.
type store struct {
	lab  func() *lab
	read func(quorum bool) (*runner.Journal, error)
}

func (*store) Validate(*runner.View) {}

func (*store) Apply(context.Context, *runner.Target) error { return nil }

func (s *store) Journal(_ context.Context, o *runner.Observer, quorum bool) (*runner.Journal, error) {
	s.lab().note(fmt.Sprintf("%s reads, quorum %v", o.Host.Name, quorum))
	return s.read(quorum)
}

func (*store) Procedures() []runner.Procedure {
	return []runner.Procedure{{
		Name: "move", Playbook: "move.yml", UndoPlaybook: "back.yml", Occupies: "data", Scope: runner.AllHosts,
		Steps: []runner.Step{
			{Role: "thing", Action: "agree"}, {Role: "thing", Action: "download", NoReturn: true},
			{Role: "thing", Action: "prove", Whole: true},
		},
		Undo:   []runner.Step{{Role: "thing", Action: "join"}},
		Allows: []runner.Step{{Role: "thing", Action: "warn"}},
	}}
}

const withStore = threeHosts + `  children:
    data: {hosts: {db1: {}, db2: {}}}
    store: {hosts: {db2: {}, db3: {}}}
`

func storeLab(t *testing.T, read func(quorum bool) (*runner.Journal, error)) *lab {
	l := newLab(t)
	l.more = runner.Registry{
		{Name: "store", Group: "store", New: func() runner.Role { return &store{lab: l.self, read: read} }},
	}
	return l
}

func openAt(procedure, step string) func(bool) (*runner.Journal, error) {
	return func(bool) (*runner.Journal, error) {
		return &runner.Journal{
			Procedure: procedure, Step: step, What: "the data moves", Owner: "ann@desk",
			Given: map[string]string{"to": "b", "at": "it's 5"},
		}, nil
	}
}

func playOf(actions ...string) (text string) {
	for _, action := range actions {
		entry := "{role: thing, action: " + action + "}"
		if action == "" {
			entry = "thing"
		}
		text += "- {hosts: all, roles: [" + entry + "]}\n"
	}
	return text
}

const (
	goOn = "the data moves, and that has not finished: run move.yml again with the same variables to resume it: " +
		"`pgrun move.yml -e '{\"at\":\"it'\\''s 5\"}' -e to=b`"
	goOnOrBack = goOn + "; or roll it back: `pgrun back.yml`"
)

func TestInterruptedProcedureSaysHowToGoOn(t *testing.T) {
	for playbook, wants := range map[string]bool{"move.yml": true, "site.yml": false} {
		synctest.Test(t, func(t *testing.T) {
			stop := make(chan struct{})
			l := storeLab(t, func(bool) (*runner.Journal, error) {
				close(stop)
				synctest.Wait()
				return nil, nil
			})
			l.stop = stop
			l.run(withStore, playOf("agree"), func(o *Options) { o.Playbook.Path = playbook })
			advises := func(e runner.Event) bool { return strings.Contains(e.Why, "`pgrun back.yml` rolls it back") }
			if slices.ContainsFunc(l.events, advises) != wants {
				t.Errorf("%s: %+v", playbook, l.events)
			}
		})
	}
}

func TestAnOpenProcedureRefusesOtherRuns(t *testing.T) {
	begun, limit := openAt("move", "agree"), func(hosts string) func(*Options) {
		return func(o *Options) { o.Limit = hosts }
	}
	noQuorum := func(quorum bool) (*runner.Journal, error) {
		if quorum {
			return nil, errors.New("no leader")
		}
		return begun(quorum)
	}
	for name, c := range map[string]struct {
		read   func(bool) (*runner.Journal, error)
		play   string
		adjust func(*Options)
		want   string // the refusal
	}{
		"roles":            {begun, playOf(""), nil, goOnOrBack},
		"an action":        {begun, playOf("warn", "change"), nil, goOnOrBack},
		"check":            {begun, playOf(""), func(o *Options) { o.Check = true }, goOnOrBack},
		"limit":            {begun, playOf(""), limit("db1"), goOnOrBack},
		"action elsewhere": {begun, playOf("change"), limit("db3"), goOnOrBack},
		"no return":        {openAt("move", "download"), playOf(""), nil, goOn},
		"roles elsewhere":  {begun, playOf(""), limit("db3"), ""},
		"continues":        {begun, playOf("change", "agree", ""), nil, ""},
		"undoes":           {begun, playOf("join"), nil, ""},
		"allowed":          {begun, playOf("warn"), nil, ""},
		"whole again":      {openAt("move", "prove"), playOf(""), nil, ""},
		"no quorum":        {noQuorum, playOf(""), nil, ""},
		"no store":         {func(bool) (*runner.Journal, error) { return nil, errors.New("refused") }, playOf(""), nil, ""},
		"unknown procedure": {openAt("melt", "agree"), playOf("agree"), nil, "the data moves, and that has not finished: " +
			"this version of pgrun does not know the procedure melt: " +
			"resume it or roll it back with the pgrun version that started it"},
	} {
		l := storeLab(t, c.read)
		summary, problems := l.run(withStore, c.play, c.adjust)
		got, played := "", false
		for _, e := range l.events {
			if played = played || e.Event == runner.EventPlay; e.Failure != nil {
				got += e.Failure.Error()
			}
		}
		refused := c.want != ""
		if problems != "" || got != c.want || played == refused || summary.Kinds[advice.KindRefused] != refused {
			t.Errorf("%s: %s refused with %q, played %v, %+v", name, problems, got, played, summary)
		}
	}
}

func TestOneHostReadsProcedureStateOnce(t *testing.T) {
	for name, c := range map[string]struct {
		play string
		down []string
		want string
	}{
		"a member of the store": {playOf("change", "change"), nil, "db2 reads, quorum false"},
		"another host":          {playOf("change"), []string{"db2", "db3"}, "db1 reads, quorum false"},
		"tasks alone":           {"- {hosts: all, gather_facts: false, tasks: [{debug: {msg: a}}]}", nil, ""},
	} {
		l := storeLab(t, func(bool) (*runner.Journal, error) { return nil, nil })
		l.down = c.down
		undiagnosed := func(o *Options) { o.Playbook.BuiltIn, o.Playbook.Path = true, "backup.yml" }
		if _, problems := l.run(withStore, c.play, undiagnosed); problems != "" || strings.Join(l.log, "; ") != c.want {
			t.Errorf("%s: %s %q", name, problems, l.log)
		}
	}
}

func TestStatusShowsAnOpenProcedure(t *testing.T) {
	for step, faults := range map[string][]string{"agree": {goOnOrBack}, "prove": nil} {
		l := storeLab(t, openAt("move", step))
		_, problems := l.run(withStore, playOf("status"), func(o *Options) { o.Shows = true })
		var got []string
		for _, e := range l.events {
			if e.Event == runner.EventNote || e.State == runner.Failed {
				got = append(got, e.Why)
			}
		}
		want := append([]string{"move is in progress at step " + step + "; ann@desk started it"}, faults...)
		if problems != "" || !slices.Equal(got, want) {
			t.Errorf("%s: %s %q", step, problems, got)
		}
	}
}

func TestTheScopeOfAProcedureHoldsForItsSteps(t *testing.T) {
	for action, refused := range map[string]bool{"agree": true, "warn": false} {
		_, err := storeLab(t, nil).prepare(withStore, playOf(action), func(o *Options) { o.Limit = "db1" })
		if got := err != nil && strings.Contains(err.Error(), "all hosts of a cluster take part"); got != refused {
			t.Errorf("%s: %v", action, err)
		}
	}
}
