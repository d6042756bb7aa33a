package control

import (
	"errors"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/tasks/plan"
	"github.com/pgrun/pgrun/internal/ansible/tasks/taskload"
	nodes "github.com/pgrun/pgrun/internal/ansible/value"
)

// A compromised host cannot choose the task, the delegate, or the controller's copy of its variables.
func TestAHostCannotForgeADelegation(t *testing.T) {
	l := newTaskLab(t, "site.yml", onAll(`
- {command: "echo {{ item }} {{ n }}", delegate_to: localhost, loop: [harmless]}
- command: reboot`))
	p, err := l.plan(nil)
	if err != nil {
		t.Fatal(err)
	}
	play := taskload.PlayOf(p.Plays[0].Play.Tasks)
	root, delegated, other := play.Root.ID, play.Root.Block[0].ID, play.Root.Block[1].ID
	a := p.assignments[assignmentKey{play, "a"}]
	for name, d := range map[string]tasks.Delegation{
		"another task":     {To: "localhost", Chain: []tasks.Link{{Task: root}, {Task: other}}},
		"a task inside":    {To: "localhost", Chain: []tasks.Link{{Task: root}, {Task: delegated}, {Task: other}}},
		"another delegate": {To: "b", Chain: []tasks.Link{{Task: root}, {Task: delegated}}},
		"another item":     {To: "localhost", Chain: []tasks.Link{{Task: root}, {Task: delegated, Index: 1}}},
		"no task":          {To: "localhost"},
	} {
		if _, _, err := a.Delegate(t.Context(), &d, plan.Part{}); !errors.Is(err, plan.ErrNotNamed) {
			t.Errorf("%s: %v", name, err)
		}
	}
	forged := nodes.Exact{Node: nodes.Set(nodes.Set(nodes.Map(), "item", nodes.Text("forged")), "n", nodes.Text("forged"))}
	body, _, err := a.Delegate(t.Context(), &tasks.Delegation{
		To: "localhost", Chain: []tasks.Link{{Task: root}, {Task: delegated, Item: forged}},
		State: tasks.State{Set: forged, Facts: forged},
	}, plan.Part{})
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(body), "forged") {
		t.Error("the delegate gets what the host has made up")
	}
	if _, err := a.Supplier().File(l.dir + "/hosts"); !errors.Is(err, plan.ErrNotNamed) {
		t.Errorf("a file that no task names: %v", err)
	}
}
