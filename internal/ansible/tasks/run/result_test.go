package run

import (
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
)

func TestALoopOfSetFactKeepsFormerValuesOnlyForRegister(t *testing.T) {
	for register, want := range map[string]int{"": 1, "r": 100} {
		all := newLoopResults(&tasks.Task{Module: tasks.SetFact, Register: register})
		for range 100 {
			result := value.Set(newResult(false), tasks.VarFacts, value.Set(value.Map(), "l", value.Text("large")))
			all.add(tasks.Outcome{Result: value.Exact{Node: result}}, nil, "")
		}
		kept := 0
		value.Walk(all.summarize().Result.Node, func(n *yaml.Node) {
			if n.Value == "large" {
				kept++
			}
		})
		if kept != want {
			t.Errorf("register %q keeps %d values", register, kept)
		}
	}
}
