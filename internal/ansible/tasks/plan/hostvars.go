package plan

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/tasks/taskload"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"gopkg.in/yaml.v3"
)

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
		Facts: value.Data{Node: value.Only(s.Facts.Node, func(name string) bool {
			return strings.HasPrefix(name, tasks.FactPrefix) && !strings.HasPrefix(name, "ansible_become") &&
				value.Get(h.vars.Own, name) == nil
		})},
		Set: value.Data{Node: value.Only(s.Set.Node, func(name string) bool {
			return h.set[name] || h.anySet || name == tasks.VarLeader
		})},
		Included: slices.DeleteFunc(s.Included, foreign), Files: slices.DeleteFunc(s.Files, foreign),
	}
}

// hostVars returns, for each host, the variables whose names are in words.
func (p *Planner) hostVars(ctx context.Context, play *taskload.Play, words nameSet) hostVarsView {
	key := strings.Join(words.sorted(), "\x00")
	if view, known := p.views[key]; known {
		return view
	}
	var order []*host
	for _, h := range p.Inventory.Hosts {
		order = append(order, p.hostFor(h))
	}
	for _, name := range slices.Sorted(maps.Keys(p.hosts)) {
		if tasks.Local(name) && !slices.Contains(order, p.hosts[name]) {
			order = append(order, p.hosts[name])
		}
	}
	all := value.Map()
	for _, h := range order {
		all.Content = append(all.Content, value.Text(h.Name), p.renderHostVars(ctx, play, h, words))
	}
	if p.views == nil {
		p.views = map[string]hostVarsView{}
	}
	p.views[key] = hostVarsView{all, p.secretsIn(all)}
	return p.views[key]
}

// renderHostVars renders a host's variables as that host sees them outside a play. Variables that fail to render are
// left undefined.
func (p *Planner) renderHostVars(ctx context.Context, play *taskload.Play, h *host, words nameSet) *yaml.Node {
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
	vars := value.Map()
	if words[tasks.ShareAll] {
		vars = p.allButSecrets(s.With())
	}
	for _, name := range append(words.sorted(), factsOf(state, words)...) {
		if written, _ := s.Defined(name); written != nil {
			p.recordVaulted(written)
			if n, err := s.Render(p.dropUnusedSecrets(written, words)); err == nil {
				value.Set(vars, name, n)
			}
		}
	}
	return vars
}

// allButSecrets renders all variables that need no secret. A secret is read only if a task references it by name.
func (p *Planner) allButSecrets(s *variables.Scope) *yaml.Node {
	s.Source = nil
	s.Special = func(name string) (*yaml.Node, error) {
		if written, _ := s.Defined(name); written != nil && (p.Library.Files.Vaulted(written) || config.SoundsSecret(name)) {
			return nil, ErrNotNamed
		}
		return nil, nil
	}
	vars := value.Map()
	for key := range value.Pairs(value.Join(s.Layers...)) {
		if n, err := s.Variable(key.Value); err == nil && len(p.secretsIn(n)) == 0 {
			value.Set(vars, key.Value, n)
		}
	}
	return vars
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
		}
	}
	return kept
}
