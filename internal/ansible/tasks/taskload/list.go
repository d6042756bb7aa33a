package taskload

import (
	"slices"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
)

// Listed is a task as --list-tasks shows it.
type Listed struct {
	Name   string   `json:"name"`
	Module string   `json:"module"`
	Role   string   `json:"role,omitempty"`
	Tags   []string `json:"tags,omitempty"`
}

// List returns the tasks that the tags select. Included tasks depend on the host, so they are not listed.
func (p *Play) List(only, skip []string) []Listed {
	var list []Listed
	tasks.Each([]*tasks.Task{p.Root}, tasks.Frame{}, func(t *tasks.Task, f tasks.Frame) {
		tags := slices.Compact(slices.Sorted(slices.Values(f.Enter(t).Tags)))
		if t.Module == tasks.Meta || !(tasks.Selection{Only: only, Skip: skip}).Selects(tags) {
			return
		}
		task := Listed{Name: t.Module, Module: t.Module, Role: f.Role().Name, Tags: tags}
		if t.Name != nil {
			task.Name = t.Name.Value
		}
		list = append(list, task)
	})
	return list
}
