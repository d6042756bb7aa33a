package control

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/runner"
)

// A read-only run takes no lock, reports what it cannot read, and cannot change anything.
func TestReadOnlyRun(t *testing.T) {
	l := newLab(t)
	inside, leave := make(chan struct{}), make(chan struct{})
	l.rank["db1"], l.down = 1, []string{"db3"}
	l.after = func(string) { close(inside); <-leave }
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		l.run(threeHosts, restartPlay, func(o *Options) { o.Limit = "db1" })
	}()
	<-inside
	l.mu.Lock()
	l.events, l.fail["db2"] = nil, errors.New("cannot be read")
	l.mu.Unlock()
	looks := func(o *Options) { o.Check, o.Shows = true, true }
	_, problems := l.run(threeHosts, "- {hosts: all, roles: [{action: status}]}\n", looks)
	close(leave)
	<-ended
	var reported []string
	for _, e := range l.events {
		switch {
		case e.Event == runner.EventStatus:
			reported = append(reported, fmt.Sprintf("%s %s %s %s %s", e.Host, e.Role, e.Step, e.Why, e.State))
		case e.Failure != nil:
			reported = append(reported, e.Host+" "+e.Failure.Error())
		}
	}
	slices.Sort(reported)
	want := []string{"db1 thing size 1 ", "db2 thing  cannot be read failed", "db2 thing size 2 ", "db3 no route to host"}
	if problems != "" || !slices.Equal(reported, want) {
		t.Errorf("%s%q, want %q", problems, reported, want)
	}
	l.log, l.fail = nil, nil
	summary, _ := l.run(threeHosts, "- {hosts: db2, roles: [{role: thing, action: prove}, {role: thing, action: change}]}\n", looks)
	if summary.OK() || len(l.log) > 0 {
		t.Errorf("an action that changes something ran: %+v %q", summary, l.log)
	}
}

// page is a role with a secret, a text and a version.
type page struct {
	Superuser config.Secret `yaml:"superuser"`
	Authority config.Text   `yaml:"authority"`
	Version   string        `yaml:"version"`
}

func (p *page) Validate(*runner.View) {}

func (p *page) Apply(context.Context, *runner.Target) error { return nil }

func (p *page) Actions() []runner.Action {
	return []runner.Action{{Name: "status", SameVersion: true, Show: func(context.Context, *runner.Observer) (status runner.Status, err error) {
		status.Add("known", fmt.Sprintf("%q %t, %s", p.Superuser.Reveal(), p.Superuser.IsSet(), p.Authority))
		status.Add(runner.FactVersion, p.Version)
		if p.Version == "" {
			status.Findings = []runner.Finding{
				{Layer: runner.LayerMachine, Kind: runner.FaultCause,
					Problem: advice.Problem{What: advice.Say("the disk is full")}},
				{Problem: advice.Problem{What: advice.Say("it does not run")}},
			}
		}
		return status, nil
	}}}
}

// A user who checks the status, such as an on-call engineer, may not have the secrets.
func TestReadOnlyRunNeedsNoSecrets(t *testing.T) {
	authority := filepath.Join(t.TempDir(), "ca.crt")
	if err := os.WriteFile(authority, []byte("a certificate\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	pages := "all:\n  vars: {page: {superuser: !env PGRUN_NOT_SET, authority: !file " + authority + "}}\n  hosts: {db1: {ansible_host: 10.0.0.1}}\n"
	l := newLab(t)
	l.more = runner.Registry{{Name: "page", New: func() runner.Role { return &page{} }}}
	_, problems := l.run(pages, "- {hosts: all, roles: [{role: page, action: status}]}\n", func(o *Options) { o.Check, o.Shows = true, true })
	if !slices.ContainsFunc(l.events, func(e runner.Event) bool { return e.Why == `"" true, a certificate` }) {
		t.Errorf("%s%+v", problems, l.events)
	}
	if _, problems = l.run(pages, "- {hosts: all, roles: [page]}\n", nil); !strings.Contains(problems, "PGRUN_NOT_SET is not set") {
		t.Errorf("a run that changes something: %s", problems)
	}
}

// A fault that explains others is marked as a cause.
func TestCausesOfFaults(t *testing.T) {
	l := newLab(t)
	l.more = runner.Registry{{Name: "page", New: func() runner.Role { return &page{} }}}
	l.run("all: {hosts: {db1: {ansible_host: 10.0.0.1}}}\n", "- {hosts: all, roles: [{role: page, action: status}]}\n", func(o *Options) { o.Check, o.Shows = true, true })
	for what, cause := range map[string]bool{"the disk is full": true, "it does not run": false} {
		if !slices.ContainsFunc(l.events, func(e runner.Event) bool { return e.Why == what && e.Cause == cause && e.State == runner.Failed }) {
			t.Errorf("no fault %q that is a cause: %t: %+v", what, cause, l.events)
		}
	}
}

// Each host knows only its own version.
func TestVersionsThatMustBeTheSame(t *testing.T) {
	l := newLab(t)
	l.more = runner.Registry{{Name: "page", New: func() runner.Role { return &page{} }}}
	const hosts = `
all:
  hosts:
    db1: {ansible_host: 10.0.0.1, page: {version: "2.54"}}
    db2: {ansible_host: 10.0.0.2, page: {version: "2.55"}}
    db3: {ansible_host: 10.0.0.3, page: {version: "2.54"}}
    db4: {ansible_host: 10.0.0.4, page: {version: "2.53"}, cluster: {name: other}}
`
	_, problems := l.run(hosts, "- {hosts: all, roles: [{role: page, action: status}]}\n", func(o *Options) { o.Check, o.Shows = true, true })
	var faults []string
	for _, e := range l.events {
		if e.Event == runner.EventStatus && e.State == runner.Failed {
			faults = append(faults, e.Host+": "+e.Why)
		}
	}
	const want = "db1: different versions of page: 2.54 on db1, db3; 2.55 on db2. They are incompatible: run " +
		"`pgrun rolling-upgrade.yml -t apt_repo,page`"
	if problems != "" || !slices.Equal(faults, []string{want}) {
		t.Errorf("%s%q", problems, faults)
	}
}
