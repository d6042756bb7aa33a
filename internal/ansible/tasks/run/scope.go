package run

import (
	"cmp"
	"fmt"
	"os/user"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/internal/base/lists"
)

// ansibleMinor is the x in ansible-core 2.x, the version whose behaviour pgrun follows.
const ansibleMinor = 19

// newScope returns a scope with the step's current variables; item may be nil.
func (s *step) newScope(item *yaml.Node) *variables.Scope {
	f, dir := s.frame.Item(item), s.catalog.Folder(s.task)
	scope := &variables.Scope{
		Layers:    f.Order(&s.Play, s.state, func(id tasks.Layer) *yaml.Node { return s.Layers[id] }),
		Templates: &s.templates, Source: s.resolveSecret,
		Derived: s.maskDerived, RequestKey: s.requestHostVar, Conditions: s.Conditions, Managed: s.Settings.Managed,
		Place: func(n *yaml.Node) string { return n.LineComment },
		Files: variables.Files{
			Store: store{s}, Search: f.Search(dir, s.Dir), Folder: dir, Home: s.Home,
		},
	}
	scope.Special = func(name string) (*yaml.Node, error) {
		if !s.mayBeMagic(name) { // spares a search through all variables
			return nil, nil
		}
		if n, _ := scope.Defined(name); n != nil {
			return nil, nil
		}
		return s.magicVariable(name)
	}
	return scope
}

func (p *play) resolveSecret(n *yaml.Node) (string, error) {
	if name, withheld := strings.CutPrefix(n.Value, tasks.Withheld); withheld {
		return "", variables.NewWithheldError(name)
	}
	text, sent := p.Secrets[n.Value]
	if !sent {
		return "", &jinja.LimitError{Why: "a secret was not sent to this host, because no task refers to it by name"}
	}
	return text, nil
}

// maskDerived masks a value that a filter derived from a secret, such as its hash.
func (p *play) maskDerived(from, made string) {
	if p.Engine.Masked(from) != from && p.Engine.Masked(made) == made {
		p.Engine.Mask.Add(made)
	}
}

func (s *step) mayBeMagic(name string) bool {
	return strings.HasPrefix(name, tasks.FactPrefix) || value.Get(s.Settings.Magic, name) != nil ||
		slices.Contains([]string{tasks.VarHostVars, tasks.VarLeader, "play_hosts", "role_names"}, name)
}

// magicVariable returns one of Ansible's magic variables, or nil.
func (s *step) magicVariable(name string) (*yaml.Node, error) {
	switch name {
	case tasks.VarHostVars:
		return s.hostVars, nil
	case tasks.VarLeader:
		if s.Delegated != nil {
			return nil, nil
		}
		return s.readLeaderFact()
	case "ansible_user":
		name, err := s.loginName()
		if err != nil {
			return nil, err
		}
		if !s.UserSet {
			name = jinja.Fallback(name.Value)
		}
		return name, nil
	case "ansible_connection":
		return value.Text(map[bool]string{true: "local", false: "ssh"}[s.Local]), nil
	case "ansible_version":
		version := value.Set(value.Map(), "full", value.Text(fmt.Sprintf("2.%d.0", ansibleMinor)))
		value.Set(value.Set(version, "major", value.Int(2)), "minor", value.Int(ansibleMinor))
		return value.Set(value.Set(version, "revision", value.Int(0)), "string", value.Get(version, "full")), nil
	}
	if n := value.Get(s.Settings.Magic, name); n != nil {
		return n, nil
	}
	only := s.Settings.Only
	if len(only) == 0 {
		only = []string{tasks.TagAll}
	}
	return map[string]*yaml.Node{
		"ansible_check_mode": value.Bool(s.Check), "ansible_diff_mode": value.Bool(s.Settings.Diff),
		"ansible_play_name": value.Text(s.Play.Name), "ansible_host": value.Text(s.Host),
		"ansible_play_role_names": value.Texts(s.Play.RoleNames), "role_names": value.Texts(s.Play.RoleNames),
		"ansible_role_names":           listDistinct(slices.Concat(s.Play.RoleNames, s.Play.Dependencies)),
		"ansible_dependent_role_names": listDistinct(s.Play.Dependencies),
		"ansible_search_path":          listDistinct(s.frame.Search("", s.Dir)),
		"ansible_play_batch":           value.Texts(s.Batch), "play_hosts": value.Texts(s.Batch),
		"ansible_play_hosts": value.Texts(s.Hosts), "ansible_play_hosts_all": value.Texts(s.AllHosts),
		"ansible_run_tags": value.Texts(only), "ansible_skip_tags": value.Texts(s.Settings.Skip),
		"ansible_verbosity": value.Int(s.Settings.Verbosity),
	}[name], nil
}

func listDistinct(texts []string) *yaml.Node {
	var distinct []string
	for _, text := range texts {
		distinct = lists.AppendNew(distinct, text)
	}
	return value.Texts(distinct)
}

func (s *step) loginName() (*yaml.Node, error) {
	if s.Login != "" {
		return value.Text(s.Login), nil
	}
	own, err := user.Current()
	if err != nil {
		return nil, err
	}
	return value.Text(own.Username), nil
}

// evalBool evaluates a boolean keyword.
func evalBool(scope *variables.Scope, keyword *yaml.Node, fallback bool) (bool, error) {
	if keyword == nil {
		return fallback, nil
	}
	n, err := scope.Render(keyword)
	if err != nil {
		return fallback, err
	}
	yes, ok := value.Boolean(n)
	switch {
	case value.IsNull(n) || variables.IsOmit(n):
		return fallback, nil
	case !ok:
		return fallback, fmt.Errorf("%s yields %q, not true or false", keyword.Value, n.Value)
	}
	return yes, nil
}

// evalString evaluates a string keyword. It returns "" if the keyword is not set.
func evalString(scope *variables.Scope, keyword *yaml.Node) (string, error) {
	if keyword == nil {
		return "", nil
	}
	n, err := scope.Render(keyword)
	if err != nil {
		return "", err
	}
	if value.IsNull(n) || variables.IsOmit(n) {
		return "", nil
	}
	return n.Value, nil
}

// effectiveUser returns the operating system user that the step runs as.
func (s *step) effectiveUser(scope *variables.Scope) (string, error) {
	setting := func(name string, keyword *yaml.Node) *yaml.Node {
		variable, _ := scope.Defined(name)
		if s.Delegated != nil {
			// The keyword wins, because the variable describes the delegating host, not the target.
			return cmp.Or(keyword, variable)
		}
		// As in Ansible, a variable such as ansible_become overrides the keyword.
		return cmp.Or(variable, keyword)
	}
	becomes, err := evalBool(scope, setting("ansible_become", s.frame.Become), s.Settings.Become)
	if err != nil {
		return "", err
	}
	if !becomes {
		return s.Login, nil
	}
	name, err := evalString(scope, setting("ansible_become_user", s.frame.BecomeUser))
	return cmp.Or(name, s.Settings.BecomeUser, "root"), err
}
