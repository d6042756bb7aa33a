package tasks

import (
	"fmt"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"gopkg.in/yaml.v3"
)

// Arguments returns the rendered parameters of a task.
func (t *Task) Arguments(s *variables.Scope) (*yaml.Node, error) {
	args, err := s.Render(t.Args)
	if err != nil {
		return nil, err
	}
	if t.MoreArgs == nil {
		return args, nil
	}
	more, err := s.Render(t.MoreArgs)
	if err != nil {
		return nil, err
	}
	if !value.IsMap(more) {
		return nil, fmt.Errorf("the parameters of %s must be a mapping: pgrun does not split a rendered string into "+
			"key=value pairs", t.Module)
	}
	return value.Join(more, args), nil
}

// Decode renders the parameters of a control action, such as assert or debug, and decodes them into an M.
func Decode[M module.Module](c Catalog, t *Task, s *variables.Scope) (M, error) {
	var none M
	args, err := t.Arguments(s)
	if err != nil {
		return none, err
	}
	spec, _ := c.Find(t.Module)
	m, err := spec.Decode(args, nil)
	if err != nil {
		return none, err
	}
	return m.(M), nil
}

// Unmet returns the first condition that is false, and nil if all are true.
func Unmet(s *variables.Scope, conditions []*yaml.Node) (*yaml.Node, error) {
	for _, condition := range conditions {
		n, err := s.Expression(condition)
		if err != nil {
			return nil, err
		}
		yes, err := conditionValue(condition, n)
		if err != nil {
			return nil, err
		}
		if !yes {
			return condition, nil
		}
	}
	return nil, nil
}

// conditionValue converts the result of a condition to a boolean. It rejects strings such as "false" and "n == 4",
// which Python would misleadingly treat as true.
func conditionValue(condition, n *yaml.Node) (bool, error) {
	yes, boolean := value.Boolean(n)
	switch braces := variables.ExpressionForm(condition) == jinja.InValue; {
	case !value.IsText(n) || n.Value == "":
	case braces && boolean:
		return yes, nil
	case braces:
		return false, fmt.Errorf("the condition %q yields a string, not true or false: "+
			"put {{ }} around the expression in the variable's definition", condition.Value)
	case boolean && !yes:
		return false, fmt.Errorf("the condition %q yields the string %q, not true or false: add | bool",
			condition.Value, n.Value)
	}
	return jinja.Truth(n), nil
}

// Listed returns the items of a list. Any other non-null value is returned as a single item.
func Listed(n *yaml.Node) []*yaml.Node {
	switch {
	case value.IsNull(n):
		return nil
	case n.Kind == yaml.SequenceNode:
		return n.Content
	}
	return []*yaml.Node{n}
}

// Folder returns the subdirectory that is searched first for a task's files.
func (c Catalog) Folder(t *Task) string {
	switch spec, _ := c.Find(t.Module); {
	case t.Module == IncludeTasks:
		return variables.FolderTasks
	case t.Module == IncludeVars:
		return variables.FolderVars
	case spec.Folder != "":
		return spec.Folder
	}
	return variables.FolderFiles
}
