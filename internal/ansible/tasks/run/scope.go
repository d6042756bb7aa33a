package run

import (
	"cmp"
	"errors"
	"fmt"
	"os/user"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"gopkg.in/yaml.v3"
)

// ansibleMinor is the release of ansible-core 2 whose behaviour tasks have.
const ansibleMinor = 19

// scope returns the variables of the step as they are now; item may be nil.
func (s *step) scope(item *yaml.Node) *variables.Scope {
	f, folder := s.frame.Item(item), s.catalog.Folder(s.task)
	scope := &variables.Scope{
		Layers:    f.Order(&s.Play, s.state, func(id tasks.Layer) *yaml.Node { return s.Layers[id] }),
		Templates: &s.templates, Source: s.secret,
		Derived: s.derived,
		Place:   func(n *yaml.Node) string { return n.LineComment },
		Files: variables.Files{
			Store: store{&s.Supplies}, Search: f.Search(folder, s.Dir), Folder: folder, Home: s.Home,
		},
	}
	scope.Special = func(name string) (*yaml.Node, error) {
		if n, _ := scope.Defined(name); n != nil {
			return nil, nil
		}
		return s.magic(name)
	}
	return scope
}

func (p *play) secret(n *yaml.Node) (string, error) {
	if name, withheld := strings.CutPrefix(n.Value, tasks.Withheld); withheld {
		return "", fmt.Errorf("the variable %s was not sent to this host, since no task names it: "+
			"write its name, or a part of it, in the expression", name)
	}
	text, sent := p.Secrets[n.Value]
	if !sent {
		return "", errors.New("a secret was not sent to this host, since no task names it")
	}
	return text, nil
}

// derived hides what a filter has made of a secret, such as its hash.
func (p *play) derived(from, made string) {
	if p.Engine.Masked(from) != from && p.Engine.Masked(made) == made {
		p.Engine.Mask.Add(made)
	}
}

// magic returns a variable that the run itself defines, or nil.
func (s *step) magic(name string) (*yaml.Node, error) {
	switch name {
	case tasks.VarHostVars:
		return s.hostVars, nil
	case tasks.VarLeader:
		if s.Delegated != nil {
			return nil, nil
		}
		return s.leader()
	case "ansible_user":
		return s.loginName()
	case "ansible_version":
		version := value.Set(value.Map(), "full", value.Text(fmt.Sprintf("2.%d.0", ansibleMinor)))
		value.Set(value.Set(version, "major", value.Int(2)), "minor", value.Int(ansibleMinor))
		return value.Set(value.Set(version, "revision", value.Int(0)), "string", value.Get(version, "full")), nil
	}
	only := s.Settings.Only
	if len(only) == 0 {
		only = []string{tasks.TagAll}
	}
	return map[string]*yaml.Node{
		"ansible_check_mode": value.Bool(s.Check), "ansible_diff_mode": value.Bool(s.Settings.Diff),
		"ansible_connection": value.Text("ssh"), "ansible_host": value.Text(s.Host),
		"ansible_play_batch": value.Texts(s.Batch), "play_hosts": value.Texts(s.Batch),
		"ansible_play_hosts": value.Texts(s.Hosts), "ansible_play_hosts_all": value.Texts(s.AllHosts),
		"ansible_run_tags": value.Texts(only), "ansible_skip_tags": value.Texts(s.Settings.Skip),
		"ansible_verbosity": value.Int(s.Settings.Verbosity),
	}[name], nil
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

// flag evaluates a keyword that is true or false.
func flag(scope *variables.Scope, keyword *yaml.Node, otherwise bool) (bool, error) {
	if keyword == nil {
		return otherwise, nil
	}
	n, err := scope.Render(keyword)
	if err != nil {
		return otherwise, err
	}
	yes, ok := value.Boolean(n)
	switch {
	case value.IsNull(n) || variables.IsOmit(n):
		return otherwise, nil
	case !ok:
		return otherwise, fmt.Errorf("%s yields %q, not true or false", keyword.Value, n.Value)
	}
	return yes, nil
}

// text evaluates a keyword that is a text; "" where it has none.
func text(scope *variables.Scope, keyword *yaml.Node) (string, error) {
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

// user returns as whom the step runs. The variables ansible_become and ansible_become_user beat the keywords, as in
// Ansible; for a delegate they do not, since they are another host's.
func (s *step) user(scope *variables.Scope) (string, error) {
	setting := func(name string, keyword *yaml.Node) *yaml.Node {
		variable, _ := scope.Defined(name)
		if s.Delegated != nil {
			return cmp.Or(keyword, variable)
		}
		return cmp.Or(variable, keyword)
	}
	becomes, err := flag(scope, setting("ansible_become", s.frame.Become), s.Settings.Become)
	if err != nil {
		return "", err
	}
	if !becomes {
		return s.Login, nil
	}
	name, err := text(scope, setting("ansible_become_user", s.frame.BecomeUser))
	return cmp.Or(name, s.Settings.BecomeUser, "root"), err
}
