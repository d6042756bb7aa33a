package control

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// elected is the leader while a file exists.
type elected struct {
	clusterSection
	file string
}

func (e *elected) Leads(context.Context, modules.Reader) (bool, error) {
	_, missing := os.Stat(e.file)
	return missing == nil, nil
}

func TestTheLeaderIsAFactOfThePlay(t *testing.T) {
	l := newTaskLab(t, "leads", "", "site.yml", `
- hosts: a
  tasks:
  - when: pgrun_leader
    block: [{file: {path: DIR/leads, state: absent}}, {debug: {msg: stopped}}]
    always: [{debug: {msg: always}}]
  - setup:
  - debug: msg={{ pgrun_leader }}
- hosts: a
  tasks: [{debug: {msg: migration}, when: pgrun_leader}]
`)
	l.more = runner.Registry{{Name: "elected", New: func() runner.Role { return &elected{file: l.dir + "/leads"} }}}
	if l.play(nil); l.outputOf("a") != "stopped | always | False" {
		t.Error(l.outputOf("a"))
	}
	warnings := slices.DeleteFunc(l.events, func(e runner.Event) bool { return e.Event != runner.EventWarning })
	if len(warnings) != 1 || !strings.Contains(warnings[0].Why, "pgrun_leader was true on no host") {
		t.Errorf("%+v", warnings)
	}
}

func TestRemoteUserOfAPlay(t *testing.T) {
	l := newTaskLab(t, "hosts", "a\nb ansible_user=own\n", "site.yml", "- {hosts: all, remote_user: dba, tasks: []}")
	plan, err := l.plan(nil)
	if err != nil {
		t.Fatal(err)
	}
	if a, b := plan.connections["a"].User, plan.connections["b"].User; a != "dba" || b != "own" {
		t.Errorf("a logs in as %q, b as %q", a, b)
	}
	l = newTaskLab(t, "site.yml", "- {hosts: a, remote_user: dba, tasks: []}\n- {hosts: a, remote_user: x, tasks: []}")
	if _, err = l.plan(nil); err == nil {
		t.Fatal("two users are taken")
	}
	if !strings.Contains(err.Error(), "2:3: remote_user: pgrun logs in to a only once") {
		t.Error(err)
	}
}
