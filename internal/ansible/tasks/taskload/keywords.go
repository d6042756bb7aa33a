package taskload

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

var identifier = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// inherited returns the keywords that roles, blocks and tasks have.
func inherited() []string {
	return strings.Fields(`any_errors_fatal become become_method become_user check_mode collections connection
		delegate_to diff environment ignore_errors no_log notify run_once tags timeout when`)
}

// own returns the other keywords of a task.
func own() []string {
	return strings.Fields(`action args changed_when delay failed_when listen local_action loop loop_control name
		register retries until vars`)
}

// unsupported says what to do without a keyword of Ansible's; "" for another key.
func unsupported(key string) string {
	for _, refused := range []struct{ keys, why string }{
		{"async poll", "start long work as a unit of systemd, and wait for it with until"},
		{"throttle", "give the task a play of its own with serial"},
		{"remote_user port", "write ansible_user and ansible_port into the inventory"},
		{"delegate_facts", "gather facts in a play for that host, and read them from hostvars"},
		{"module_defaults", "write the parameters at each task; args takes a variable that has them"},
		{"become_exe become_flags debugger ignore_unreachable", "leave it out"},
		{"include", "write include_tasks or import_tasks"},
		{"sudo sudo_user", "write become and become_user"},
	} {
		if slices.Contains(strings.Fields(refused.keys), key) {
			return "pgrun does not have the keyword " + key + ": " + refused.why
		}
	}
	return ""
}

// keyword reads one that is inherited, and reports whether the name is one.
func (p *Play) keyword(k *tasks.Keywords, name string, n *yaml.Node) bool {
	if !slices.Contains(inherited(), name) {
		return false
	}
	if value.IsNull(n) {
		return true
	}
	flags := map[string]**yaml.Node{
		"become": &k.Become, "check_mode": &k.CheckMode, "diff": &k.Diff, "ignore_errors": &k.IgnoreErrors,
		"no_log": &k.NoLog,
	}
	texts := map[string]**yaml.Node{"become_user": &k.BecomeUser, "delegate_to": &k.DelegateTo, "timeout": &k.Timeout}
	switch {
	case flags[name] != nil && module.Computed(n):
		*flags[name] = p.checked(n)
	case flags[name] != nil:
		*flags[name] = p.literal(n, name)
	case texts[name] != nil:
		*texts[name] = p.scalar(n, name)
	default:
		p.otherKeyword(k, name, n)
	}
	return true
}

func (p *Play) otherKeyword(k *tasks.Keywords, name string, n *yaml.Node) {
	switch name {
	case "any_errors_fatal":
		k.AnyErrorsFatal = p.literal(n, name)
	case "run_once":
		k.RunOnce = p.literal(n, name)
	case "when":
		k.When = p.conditions(n)
	case "environment":
		k.Environment = tasks.Listed(p.checked(n))
	case "notify":
		k.Notify = tasks.Listed(p.checked(n))
		p.notified = append(p.notified, k.Notify...)
	case "tags":
		k.Tags = p.tags(n)
	case "become_method":
		if !strings.HasSuffix(n.Value, "sudo") {
			p.problem(n, "become_method: pgrun has only sudo")
		}
	case "connection":
		p.connection(k, n)
	} // collections: a module has one meaning, whichever they are
}

func (p *Play) connection(k *tasks.Keywords, n *yaml.Node) {
	switch n.Value {
	case "local":
		k.DelegateTo = value.Text("localhost")
	case "ssh":
	default:
		p.problem(n, "connection: pgrun has ssh and local")
	}
}

// literal reads true or false, which must be the same for all hosts.
func (p *Play) literal(n *yaml.Node, name string) *yaml.Node {
	known, err := p.early(n, p.frame())
	if err != nil {
		p.problem(n, "%s: %v", name, err)
		return nil
	}
	yes, ok := value.Boolean(known)
	if !ok {
		p.problem(n, "%s: must be true or false", name)
	}
	return value.Bool(yes)
}

func (p *Play) scalar(n *yaml.Node, name string) *yaml.Node {
	if n.Kind != yaml.ScalarNode {
		p.problem(n, "%s: must be a single value: write quotes around one that begins with {{", name)
		return nil
	}
	return p.checked(n)
}

func (p *Play) tags(n *yaml.Node) []string {
	known, err := p.early(n, p.frame())
	if err != nil {
		p.problem(n, "tags: %v", err)
	}
	var tags []string
	value.Walk(known, func(n *yaml.Node) {
		tags = append(tags, strings.FieldsFunc(n.Value, func(r rune) bool { return r == ',' })...)
	})
	for i, tag := range tags {
		tags[i] = strings.TrimSpace(tag)
	}
	p.Tags = append(p.Tags, tags...)
	return tags
}

func (p *Play) variableName(n *yaml.Node, keyword string) string {
	if !identifier.MatchString(n.Value) {
		p.problem(n, "%s: must be the name of a variable: letters, digits and _", keyword)
	}
	return n.Value
}

// taskKeyword reads one that blocks do not have.
func (p *Play) taskKeyword(t *tasks.Task, name string, n *yaml.Node) {
	switch name {
	case "changed_when":
		t.ChangedWhen = p.conditions(n)
	case "failed_when":
		t.FailedWhen = p.conditions(n)
	case "until":
		t.Until = p.conditions(n)
	case "retries":
		t.Retries = p.scalar(n, name)
	case "delay":
		t.Delay = p.scalar(n, name)
	case "register":
		t.Register = p.variableName(n, name)
	case "listen":
		for _, topic := range tasks.Listed(n) {
			t.Listen = append(t.Listen, topic.Value)
		}
	}
}

// loop reads loop or with_*.
func (p *Play) loop(t *tasks.Task, key, n, control *yaml.Node) {
	if t.Loop != nil {
		p.problem(key, "the task has two loops: keep one")
	}
	t.Loop = &tasks.Loop{Items: p.checked(n), Var: "item"}
	if plugin, with := strings.CutPrefix(key.Value, "with_"); with {
		var err error
		if t.Loop.Lookup, err = variables.Plugin(plugin); err != nil {
			p.problem(key, "%s: %v", key.Value, err)
		}
	} else if n.Kind != yaml.SequenceNode && !module.Computed(n) {
		p.problem(n, `loop: must be a list, or "{{ an expression }}" that yields one`)
	}
	p.loopControl(t.Loop, control)
}

func (p *Play) loopControl(loop *tasks.Loop, control *yaml.Node) {
	if !value.IsNull(control) && !value.IsMap(control) {
		p.problem(control, "loop_control: must be a mapping")
	}
	for key, n := range value.Pairs(control) {
		switch key.Value {
		case "loop_var":
			loop.Var = p.variableName(n, key.Value)
		case "index_var":
			loop.IndexVar = p.variableName(n, key.Value)
		case "label":
			loop.Label = p.checked(n)
		case "pause":
			loop.Pause = p.scalar(n, key.Value)
		case "extended":
			loop.Extended = tasks.Yes(p.literal(n, key.Value))
		default:
			known := []string{"loop_var", "index_var", "label", "pause", "extended"}
			p.problem(key, "loop_control: unknown key %q%s", key.Value, config.DidYouMean(key.Value, known))
		}
	}
}
