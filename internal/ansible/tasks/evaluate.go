package tasks

import (
	"fmt"
	"slices"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

// Arguments returns the rendered parameters of a task.
func (t *Task) Arguments(s *variables.Scope) (*yaml.Node, error) {
	args, err := s.Render(t.Args)
	if err != nil {
		return nil, err
	}
	for at := 0; at < len(args.Content); at += 2 { // only here are keys templates
		if args.Content[at], err = s.Render(args.Content[at]); err != nil {
			return nil, err
		}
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
	own := value.Only(args, func(name string) bool { return !slices.Contains(t.Defaulted, name) })
	return value.Join(args, more, own), nil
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
		if IsIndirect(condition) && value.IsText(n) && s.Conditions[n.Value] {
			condition = value.Written(n.Value)
			if n, err = s.Expression(condition); err != nil {
				return nil, err
			}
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

// IsIndirect reports whether a condition is a template, whose result may be another condition.
func IsIndirect(condition *yaml.Node) bool {
	return value.IsText(condition) && variables.ExpressionForm(condition) == jinja.InValue
}

// ListAssertions returns the conditions of assert, which may be a list in a variable.
func ListAssertions(s *variables.Scope, that *yaml.Node) ([]*yaml.Node, error) {
	if !IsIndirect(that) {
		return Listed(that), nil
	}
	n, err := s.Render(that)
	if err != nil {
		return nil, err
	}
	if n.Kind != yaml.SequenceNode {
		return Listed(that), nil
	}
	for _, item := range n.Content {
		if item.Tag != value.TagBool && !s.Conditions[item.Value] {
			return nil, fmt.Errorf("%s holds %q, which is not written as a condition in the playbook or the inventory: pgrun "+
				"evaluates nothing that a host may have supplied", that.Value, jinja.Str(item))
		}
	}
	return n.Content, nil
}

// conditionValue converts the result of a condition to a boolean. It rejects strings such as "false" and "n == 4",
// which Python would misleadingly treat as true.
func conditionValue(condition, n *yaml.Node) (bool, error) {
	yes, boolean := value.Boolean(n)
	switch braces := variables.ExpressionForm(condition) == jinja.InValue; {
	case (!braces || !value.IsText(n)) && slices.ContainsFunc(Listed(n), looksLikeCondition):
		return false, fmt.Errorf("the condition %q yields other conditions, not true or false: write them in the task, "+
			"or add | length > 0", condition.Value)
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

var comparison = regexp.MustCompile(`^[\w.]+ ([<>]=?|[=!]=|is( not)?) \S`)

func looksLikeCondition(n *yaml.Node) bool {
	if !comparison.MatchString(n.Value) {
		return false
	}
	_, err := jinja.Parse(n.Value, jinja.Options{Form: jinja.Bare})
	return err == nil
}

// Listed returns the items of a list. Any other non-null value is returned as a single item.
func Listed(n *yaml.Node) []*yaml.Node {
	if value.IsNull(n) {
		return nil
	}
	return value.AsList(n)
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

// Locate makes a path on the controller absolute. dir is the playbook's directory.
func Locate(path, dir, home string) string {
	return variables.Files{Search: []string{dir}, Home: home}.Places("", path)[0]
}
