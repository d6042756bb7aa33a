package taskload

import (
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/spelling"
)

var identifier = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// inheritedKeywords returns the keywords that are valid on roles, blocks and tasks.
func inheritedKeywords() []string {
	return strings.Fields(`any_errors_fatal become become_method become_user check_mode collections connection
		delegate_to diff environment ignore_errors module_defaults no_log notify run_once tags throttle timeout when`)
}

// taskKeywords returns the task keywords that are not inherited from a role or block.
func taskKeywords() []string {
	return strings.Fields(`action args changed_when delay failed_when listen local_action loop loop_control name
		register retries until vars`)
}

// unsupportedMessage returns the error message for an Ansible keyword that pgrun does not support, or "" for other
// keys.
func unsupportedMessage(key string) string {
	for _, refused := range []struct{ keys, why string }{
		{"async poll", "start long-running work as a systemd unit, and wait for it with an \"until\" loop"},
		{"remote_user port", "set ansible_user and ansible_port in the inventory"},
		{"delegate_facts", "gather facts in a play for the delegate_to host, and read them from hostvars"},
		{"become_exe become_flags debugger ignore_unreachable", "leave it out"},
		{"include", "use include_tasks or import_tasks"},
		{"sudo sudo_user", "use become and become_user"},
	} {
		if slices.Contains(strings.Fields(refused.keys), key) {
			return "pgrun does not have the keyword " + key + ": " + refused.why
		}
	}
	return ""
}

// parseKeyword parses a keyword that tasks inherit from roles and blocks. It returns false for any other name.
func (p *Play) parseKeyword(k *tasks.Keywords, name string, n *yaml.Node, f tasks.Frame) bool {
	if !slices.Contains(inheritedKeywords(), name) {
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
		*flags[name] = p.checkTemplates(n)
	case flags[name] != nil:
		*flags[name] = p.parseStaticBool(n, name)
	case texts[name] != nil:
		*texts[name] = p.parseScalar(n, name)
	case name == "tags":
		k.Tags = p.parseTags(n, f)
	case name == "throttle":
		k.Throttle = p.parseThrottle(n, f)
	default:
		p.parseOtherKeyword(k, name, n)
	}
	return true
}

func (p *Play) parseOtherKeyword(k *tasks.Keywords, name string, n *yaml.Node) {
	switch name {
	case "any_errors_fatal":
		k.AnyErrorsFatal = p.parseStaticBool(n, name)
	case "run_once":
		k.RunOnce = p.parseStaticBool(n, name)
	case "when":
		k.When = p.parseConditions(n)
	case "environment":
		k.Environment = tasks.Listed(p.checkTemplates(n))
	case "notify":
		k.Notify = tasks.Listed(p.checkTemplates(n))
		p.notified = append(p.notified, k.Notify...)
	case "become_method":
		if !strings.HasSuffix(n.Value, "sudo") {
			p.addUnsupported(n, "become_method: pgrun supports only sudo")
		}
	case "connection":
		p.parseConnection(k, n)
	case "module_defaults":
		for _, defaults := range tasks.Listed(n) {
			k.ModuleDefaults = append(k.ModuleDefaults, p.parseModuleDefaults(defaults))
		}
	case "collections":
		for _, collection := range tasks.Listed(n) {
			p.collections = append(p.collections, collection.Value)
		}
	}
}

// parseModuleDefaults returns the parameters by the short names of their modules.
func (p *Play) parseModuleDefaults(n *yaml.Node) *yaml.Node {
	if !value.IsMap(n) {
		p.addProblem(n, "module_defaults: must be a mapping from modules to their parameters")
	}
	defaults := value.Map()
	for key, args := range value.Pairs(n) {
		name := key.Value
		if spec, known := p.Catalog.Find(name); known {
			name = spec.Names[0]
		} else if name != tasks.GroupPostgreSQL {
			p.Problems.Warn(p.Files.Pos(key), "module_defaults", "pgrun has no module %q%s", name,
				spelling.SuggestTypo(name, p.Catalog.Names()))
		}
		if !value.IsMap(args) {
			p.addUnsupported(args, "module_defaults: write the parameters as a mapping, whose values may be templates")
		}
		value.Set(defaults, name, p.checkTemplates(args))
	}
	p.hasDefaults = true
	return defaults
}

func (p *Play) parseConnection(k *tasks.Keywords, n *yaml.Node) {
	switch n.Value {
	case "local":
		k.DelegateTo = value.Text("localhost")
	case "ssh":
	default:
		p.addUnsupported(n, "connection: pgrun supports only ssh and local")
	}
}

// parseStaticBool parses a boolean that must be the same for all hosts.
func (p *Play) parseStaticBool(n *yaml.Node, name string) *yaml.Node {
	known, err := p.renderEarly(n, p.rootFrame())
	if err != nil {
		p.addProblem(n, "%s: %v", name, err)
		return nil
	}
	yes, ok := value.Boolean(known)
	if !ok {
		p.addProblem(n, "%s: must be true or false", name)
	}
	return value.Bool(yes)
}

func (p *Play) parseScalar(n *yaml.Node, name string) *yaml.Node {
	if n.Kind != yaml.ScalarNode {
		p.addProblem(n, "%s: must be a single value; quote a value that begins with {{", name)
		return nil
	}
	return p.checkTemplates(n)
}

func (p *Play) parseThrottle(n *yaml.Node, f tasks.Frame) *yaml.Node {
	known, err := p.renderEarly(n, f)
	if err != nil {
		p.addUnsupported(n, "throttle: "+err.Error())
		return nil
	}
	limit, err := strconv.Atoi(known.Value)
	if err != nil {
		p.addProblem(n, "throttle: must be a number of hosts, or 0 for all")
	}
	return value.Int(limit)
}

func (p *Play) parseTags(n *yaml.Node, f tasks.Frame) []string {
	known, err := p.renderEarly(n, f)
	if err != nil {
		p.addProblem(n, "tags: %v", err)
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
		p.addProblem(n, "%s: must be the name of a variable (only letters, digits and _)", keyword)
	}
	return n.Value
}

// parseTaskKeyword parses a keyword that is valid on tasks but not on blocks.
func (p *Play) parseTaskKeyword(t *tasks.Task, name string, n *yaml.Node) {
	switch name {
	case "changed_when":
		t.ChangedWhen = p.parseConditions(n)
	case "failed_when":
		t.FailedWhen = p.parseConditions(n)
	case "until":
		t.Until = p.parseConditions(n)
	case "retries":
		t.Retries = p.parseScalar(n, name)
	case "delay":
		t.Delay = p.parseScalar(n, name)
	case "register":
		t.Register = p.variableName(n, name)
	case "listen":
		for _, topic := range tasks.Listed(n) {
			t.Listen = append(t.Listen, topic.Value)
		}
	}
}

// parseLoop parses loop or with_*.
func (p *Play) parseLoop(t *tasks.Task, key, n, control *yaml.Node) {
	if t.Loop != nil {
		p.addProblem(key, "the task has two loops: keep one")
	}
	t.Loop = &tasks.Loop{Items: p.checkTemplates(n), Var: "item"}
	if plugin, with := strings.CutPrefix(key.Value, "with_"); with {
		var err error
		if t.Loop.Lookup, err = variables.Plugin(plugin); err != nil {
			p.addUnsupported(key, key.Value+": "+err.Error())
			t.Loop = nil
			return
		}
	} else if n.Kind != yaml.SequenceNode && !module.Computed(n) {
		p.addProblem(n, `loop: must be a list, or "{{ an expression }}" that yields one`)
	}
	p.parseLoopControl(t.Loop, control)
}

func (p *Play) parseLoopControl(loop *tasks.Loop, control *yaml.Node) {
	if !value.IsNull(control) && !value.IsMap(control) {
		p.addProblem(control, "loop_control: must be a mapping")
	}
	for key, n := range value.Pairs(control) {
		switch key.Value {
		case "loop_var":
			loop.Var = p.variableName(n, key.Value)
		case "index_var":
			loop.IndexVar = p.variableName(n, key.Value)
		case "label":
			loop.Label = p.checkTemplates(n)
		case "pause":
			loop.Pause = p.parseScalar(n, key.Value)
		case "extended":
			loop.Extended = tasks.Yes(p.parseStaticBool(n, key.Value))
		default:
			known := []string{"loop_var", "index_var", "label", "pause", "extended"}
			p.addProblem(key, "loop_control: unknown key %q%s", key.Value, spelling.DidYouMean(key.Value, known))
		}
	}
}
