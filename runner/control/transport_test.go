package control

import (
	"os/user"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/ssh"
)

func TestOnlyBecomeNeedsSudo(t *testing.T) {
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	for task, want := range map[string]rootNeed{
		"{ping: }":                                                 rootNever,
		"{ping: , become: no}":                                     rootNever,
		"{ping: , become: yes}":                                    rootForBecome,
		"{block: [ping: ], become: true}":                          rootForBecome,
		"{ping: , vars: {ansible_become: true}}":                   rootForBecome,
		"{ping: , become: true, vars: {ansible_become: no}}":       rootNever,
		"{ping: , become: true, when: n == 2}":                     rootNever,
		"{ping: , become: '{{ n == 2 }}'}":                         rootNever,
		"{ping: , become: '{{ ansible_facts.x }}'}":                rootForBecome,
		"{ping: , become: true, delegate_to: b}":                   rootNever,
		"{ping: , become: true, become_user: " + me.Username + "}": rootNever,
	} {
		l := newTaskLab(t, "site.yml", "- {hosts: a, gather_facts: false, become_user: other, tasks: ["+task+"]}")
		plan, err := l.plan(nil)
		if err != nil {
			t.Fatalf("%s: %v", task, err)
		}
		if got := plan.findRootNeed("a"); got != want {
			t.Errorf("%s: need %d, want %d", task, got, want)
		}
	}
}

func TestLocalWorkerThatCannotBeRoot(t *testing.T) {
	t.Setenv("PATH", t.TempDir()) // no sudo
	for need, want := range map[rootNeed]string{rootNever: "starts", rootForBecome: "warns, starts", rootAlways: "fails"} {
		var got []string
		plan := &Plan{options: Options{Transport: Remote{Dialer: ssh.NewDialer(ssh.Options{})}}}
		r := newRun(t.Context(), plan, Operator{Report: func(runner.Event) { got = append(got, "warns") }})
		r.lacksRoot = true
		if stream, err := r.openLocal(t.Context(), inventory.Connection{}, "a", need); err != nil {
			got = append(got, "fails")
		} else if stream.Close() == nil {
			got = append(got, "starts")
		}
		if r.releaseContexts(); strings.Join(got, ", ") != want {
			t.Errorf("need %d: %v, want %s", need, got, want)
		}
	}
}
