package plan

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/tasks/taskload"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/redact"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

var connectionVariable = regexp.MustCompile(
	`^ansible_(host|port|user|password|connection|timeout|private_key_file|(ssh|sudo|shell)_.*|.*_interpreter)$`)

// hostVarsView holds the hostvars for a task, and the secrets that they contain.
type hostVarsView struct {
	vars   *yaml.Node
	hidden []string
}

// sanitizeState filters the state that a host reports, keeping only the variables that the host's tasks could have set.
// This prevents a compromised host from overriding the inventory.
func (h *host) sanitizeState(s tasks.State) tasks.State {
	foreign := func(id tasks.Layer) bool { return !slices.Contains(h.included, id) }
	return tasks.State{
		Facts: value.Exact{Node: value.Only(s.Facts.Node, func(name string) bool {
			if value.Get(h.vars.Own, name) != nil && connectionVariable.MatchString(name) {
				return false
			}
			return h.set[name] || strings.HasPrefix(name, tasks.GetentPrefix) ||
				strings.HasPrefix(name, tasks.FactPrefix) && !strings.HasPrefix(name, "ansible_become")
		})},
		Set: value.Exact{Node: value.Only(s.Set.Node, func(name string) bool {
			return h.set[name] || h.anySet || name == tasks.VarLeader
		})},
		Included: slices.DeleteFunc(s.Included, foreign), Files: slices.DeleteFunc(s.Files, foreign),
	}
}

// hostVars returns, for each host, the variables whose names are in words, and those in asked that are no secrets.
// The names of all others are marked as withheld, once for all hosts.
func (p *Planner) hostVars(ctx context.Context, play *taskload.Play, words nameSet, asked []string) hostVarsView {
	key := fmt.Sprintf("%q %q", words.sorted(), asked)
	if view, known := p.views[key]; known {
		return view
	}
	order := lists.Map(p.Inventory.Hosts, p.hostFor)
	// Ansible does not list the implicit localhost, but finds it by its name.
	for _, name := range asked {
		if h := p.Inventory.Host(name); h != nil && !slices.Contains(order, p.hostFor(h)) {
			order = append(order, p.hostFor(h))
		}
	}
	all, withheld := value.Map(), nameSet{}
	for _, h := range order {
		s := p.newHostScope(ctx, play, h)
		vars := p.renderHostVars(s, append(words.sorted(), factsOf(h.state, words)...), words, asked)
		all.Content = append(all.Content, value.Text(h.Name), vars)
		p.listWithheld(withheld, h, s, vars)
	}
	value.MarkWithheld(all, withheld.sorted()...)
	if p.views == nil {
		p.views = map[string]hostVarsView{}
	}
	p.views[key] = hostVarsView{all, p.secretsIn(all)}
	return p.views[key]
}

// listWithheld adds the variables that a host has, or may have set without reporting them, and that are not in sent.
func (p *Planner) listWithheld(withheld nameSet, h *host, s *variables.Scope, sent *yaml.Node) {
	for _, layer := range s.Layers {
		for key := range value.Pairs(layer) {
			if !withheld[key.Value] && value.Get(sent, key.Value) == nil {
				withheld[key.Value] = true
			}
		}
	}
	for name := range h.set {
		if !h.anySet && !p.shares[tasks.ShareAll] && !p.shares[name] {
			withheld[name] = true
		}
	}
}

// newHostScope returns the variables of a host as that host sees them outside a play.
func (p *Planner) newHostScope(ctx context.Context, play *taskload.Play, h *host) *variables.Scope {
	state := h.state
	state.Files = nil
	layer := func(id tasks.Layer) *yaml.Node { return h.layerVars(p.Library, id) }
	s := &variables.Scope{
		Layers:    tasks.Frame{}.Order(&tasks.Play{}, state, layer),
		Templates: &p.Library.Templates,
		Files:     variables.Files{Store: variables.Disk{Files: p.Library.Files}, Search: []string{play.Dir}},
		Source: func(n *yaml.Node) (string, error) {
			_, source := p.Library.Source(n)
			resolved, err := p.Library.Files.Resolve(ctx, source, "")
			if err != nil {
				return "", err
			}
			p.secrets[resolved.Value] = true
			return resolved.Value, nil
		},
	}
	s.Special = func(name string) (*yaml.Node, error) {
		written, _ := s.Defined(name)
		p.recordVaulted(written)
		return nil, nil
	}
	return s
}

// renderHostVars leaves out the variables that fail to render.
func (p *Planner) renderHostVars(s *variables.Scope, names []string, words nameSet, asked []string) *yaml.Node {
	vars := p.renderUnlessSecret(s.With(), asked, words[tasks.ShareAll])
	for _, name := range names {
		written, _ := s.Defined(name)
		if written == nil {
			continue
		}
		p.recordVaulted(written)
		switch n, err := s.RenderLazily(p.dropUnusedSecrets(written, words)); {
		case err == nil:
			value.Set(vars, name, n)
		case variables.IsUndefined(err):
			value.Set(vars, name, jinja.UndefinedVariable(name))
		}
	}
	return vars
}

// renderUnlessSecret renders the named variables, or all. A secret is read only if a task references it by name.
func (p *Planner) renderUnlessSecret(s *variables.Scope, names []string, all bool) *yaml.Node {
	vars := value.Map()
	if !all && len(names) == 0 {
		return vars
	}
	s.Source = nil
	s.Special = func(name string) (*yaml.Node, error) {
		written, _ := s.Defined(name)
		if written != nil && (p.Library.Files.Vaulted(written) || redact.SoundsSecret(name)) {
			return nil, ErrNotNamed
		}
		return nil, nil
	}
	for key := range value.Pairs(value.Join(s.Layers...)) {
		if !all && !slices.Contains(names, key.Value) {
			continue
		}
		n, err := s.Variable(key.Value)
		if err != nil {
			continue
		}
		if len(p.secretsIn(n)) == 0 && (all || !hasSecretKey(n)) {
			value.Set(vars, key.Value, n)
		}
	}
	return vars
}

// hasSecretKey finds a password in plain text, as in a section of pgrun's roles.
func hasSecretKey(n *yaml.Node) bool {
	for key := range value.Pairs(n) {
		if redact.SoundsSecret(key.Value) {
			return true
		}
	}
	return slices.ContainsFunc(n.Content, hasSecretKey)
}

func (p *Planner) recordVaulted(written *yaml.Node) {
	if written == nil {
		return
	}
	if written.Kind == yaml.ScalarNode && written.Tag != value.TagBool && p.Library.Files.Vaulted(written) {
		p.secrets[written.Value] = true
	}
	for at, child := range written.Content {
		if !value.IsMap(written) || at%2 == 1 {
			p.recordVaulted(child)
		}
	}
}

// factsOf returns the names of all facts if the task appears to build a fact name at run time, as in 'ansible_' +
// interface. Otherwise it returns nil.
func factsOf(state tasks.State, words nameSet) []string {
	var facts []string
	for key := range value.Pairs(state.Facts.Node) {
		if words[tasks.FactPrefix] || words[tasks.FactPrefix+"%s"] {
			facts = append(facts, key.Value)
		}
	}
	return facts
}

// dropUnusedSecrets returns a copy of a mapping that keeps a secret only if the task mentions the secret's key.
func (p *Planner) dropUnusedSecrets(n *yaml.Node, words nameSet) *yaml.Node {
	if !value.IsMap(n) {
		return n
	}
	kept := value.Map()
	for key, inner := range value.Pairs(n) {
		if words[key.Value] || !variables.IsSource(inner) {
			kept.Content = append(kept.Content, key, p.dropUnusedSecrets(inner, words))
		} else {
			value.MarkWithheld(kept, key.Value)
		}
	}
	return kept
}
