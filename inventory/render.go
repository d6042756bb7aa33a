package inventory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// maxRendered bounds the values that templates add to a section: variables can double each other.
const maxRendered = 100_000

var (
	errRecursive = errors.New("the variable is recursive: its value depends on itself")
	errTooMany   = fmt.Errorf("the templates give more than %d values", maxRendered)

	// reference matches a template that only names a variable, or a value below one.
	reference = regexp.MustCompile(`^\{\{\s*([A-Za-z_]\w*)((?:\.\w+|\[\d+\]|\['[\w-]+'\]|\["[\w-]+"\])*)\s*\}\}$`)
	stepOf    = regexp.MustCompile(`[\w-]+`)
)

// result identifies a node that was made for another one. Hosts with equal results share the node.
type result struct {
	of, place *yaml.Node
	tag, text string
}

// renderer renders one variable of a host.
type renderer struct {
	*Inventory
	host   *Host
	layers []*yaml.Node
	open   []*yaml.Node // references that are being followed
	count  int
}

// rendered returns a variable of a host without templates.
func (i *Inventory) rendered(h *Host, name string, n *yaml.Node) *yaml.Node {
	i.templates.mu.Lock()
	defer i.templates.mu.Unlock()
	made, known := i.templates.sections[section{h, name}]
	if !known {
		made = i.renderer(h).node(n)
		i.templates.sections[section{h, name}] = made
	}
	return made
}

func (i *Inventory) renderer(h *Host) *renderer {
	vars := i.taskVars(h)
	return &renderer{Inventory: i, host: h, layers: []*yaml.Node{vars.Own, vars.Extra, vars.Magic}}
}

// node copies only what has a template below it.
func (r *renderer) node(n *yaml.Node) *yaml.Node {
	r.count += len(r.open) * len(n.Content)
	switch {
	case config.IsTemplate(n):
		return r.template(n)
	case !holdsTemplate(n):
		return n
	case n.Tag == value.TagUnsafe:
		return r.typed(n)
	}
	made := &yaml.Node{Kind: n.Kind, Tag: n.Tag}
	for at, child := range n.Content {
		if n.Kind != yaml.MappingNode || at%2 == 1 {
			child = r.node(child)
		}
		switch {
		case !variables.IsOmit(child):
			made.Content = append(made.Content, child)
		case n.Kind == yaml.MappingNode:
			made.Content = made.Content[:len(made.Content)-1]
		}
	}
	return r.share(made, n, n)
}

// share gives a new node its place, or returns an equal one that has it.
func (r *renderer) share(made, of, place *yaml.Node) *yaml.Node {
	text := []byte(made.Value + made.FootComment)
	for _, child := range made.Content {
		text = fmt.Appendf(text, " %p", child)
	}
	key := result{of, place, made.Tag, string(text)}
	if r.templates.shared[key] == nil {
		r.Files.Adopt(made, place)
		r.templates.shared[key] = made
	}
	return r.templates.shared[key]
}

func (r *renderer) template(n *yaml.Node) *yaml.Node {
	made, place, err := r.value(n)
	if r.count > maxRendered {
		err = errTooMany
	}
	if err != nil {
		failed := *n
		config.MarkUnrendered(&failed, r.reason(n, err))
		return r.share(&failed, n, n)
	}
	marked := *made
	config.MarkRendered(&marked, n)
	return r.share(&marked, n, place)
}

// value returns the result of a template, and the node whose place it gets. What is only named keeps its own where
// that matters: a secret's source is relative to its file, and what is in an encrypted file is not plain text.
func (r *renderer) value(n *yaml.Node) (made, place *yaml.Node, err error) {
	named := r.referent(n, 0)
	switch {
	case r.count > maxRendered:
		return nil, nil, errTooMany
	case slices.Contains(r.open, n):
		return nil, nil, errRecursive
	case named == nil || value.IsTemplate(named):
		return r.compute(n)
	case named.Kind == yaml.ScalarNode && !variables.IsSource(named) && !r.Files.Vaulted(named):
		return named, n, nil
	}
	r.open = append(r.open, n)
	made = r.node(named)
	r.open = r.open[:len(r.open)-1]
	if r.Files.Pos(named).File == "" { // groups
		return r.adopted(made, n, n), n, nil
	}
	return made, named, nil
}

// referent returns what a template only names, through any chain of variables, and nil for other templates.
func (r *renderer) referent(n *yaml.Node, depth int) *yaml.Node {
	found := reference.FindStringSubmatch(n.Value)
	if r.count++; found == nil || depth > maxLevels || r.count > maxRendered {
		return nil
	}
	at := r.variable(found[1], depth)
	for _, step := range stepOf.FindAllString(found[2], -1) {
		if at == nil || variables.IsSource(at) {
			return nil
		}
		if at.Kind == yaml.SequenceNode && config.Has(at, "["+step+"]") {
			at = r.followed(config.Find(at, "["+step+"]"), depth)
			continue
		}
		at = r.followed(value.Get(at, step), depth)
	}
	return at
}

func (r *renderer) variable(name string, depth int) *yaml.Node {
	n, _ := (&variables.Scope{Layers: r.layers}).Defined(name)
	return r.followed(n, depth)
}

func (r *renderer) followed(n *yaml.Node, depth int) *yaml.Node {
	if value.IsTemplate(n) {
		return cmp.Or(r.referent(n, depth+1), n)
	}
	return n
}

// compute evaluates a template without asking for a secret: the run may not need it, or not trust its source. Two
// stand-ins for the secrets show which parts of the result depend on them, and these become secrets themselves.
func (r *renderer) compute(n *yaml.Node) (made, place *yaml.Node, err error) {
	first := r.evaluate(context.Background(), n, "one-stand-in")
	place = cmp.Or(first.vaulted, n)
	switch {
	case first.err != nil && (!first.secret || variables.IsUndefined(first.err)):
		return nil, nil, first.err
	case !first.secret:
		return r.adopted(first.node, n, place), place, nil
	case first.err != nil, first.decrypted, first.node.Kind == yaml.ScalarNode && r.namesSecret(n):
		return r.derived(n, nil), n, nil
	}
	second := r.evaluate(context.Background(), n, "ANOTHER/STAND/IN/2")
	return r.adopted(r.differing(n, first.node, second.node, nil), n, place), place, nil
}

// namesSecret reports whether one of a template's variables is a secret, and not only contains one.
func (r *renderer) namesSecret(n *yaml.Node) bool {
	names, _ := r.templates.uses(n)
	return slices.ContainsFunc(names, func(name string) bool {
		named := r.variable(name, 0)
		return named != nil && variables.IsSource(named)
	})
}

// differing returns a result of the template n with secrets wherever the other one differs.
func (r *renderer) differing(n, one, other *yaml.Node, path []int) *yaml.Node {
	if other == nil || one.Value != other.Value || len(one.Content) != len(other.Content) {
		return r.derived(n, slices.Clone(path))
	}
	made := *one
	made.Content = nil
	for at, child := range one.Content {
		made.Content = append(made.Content, r.differing(n, child, other.Content[at], append(path, at)))
	}
	return &made
}

// derived returns the source of the secret at a path in the result of a template.
func (r *renderer) derived(n *yaml.Node, path []int) *yaml.Node {
	return r.Files.Derive(func(ctx context.Context) (string, error) {
		r.templates.mu.Lock()
		defer r.templates.mu.Unlock()
		full := r.evaluate(ctx, n, "")
		if full.err != nil {
			return "", errors.New(r.reason(n, full.err))
		}
		at := full.node
		for _, step := range path {
			if step >= len(at.Content) {
				return "", errors.New("a secret decides how long this list or mapping is: write it out")
			}
			at = at.Content[step]
		}
		return jinja.Str(at), nil
	})
}

// adopted returns a copy of a result that has a place, and is never rendered again.
func (r *renderer) adopted(n, of, place *yaml.Node) *yaml.Node {
	made := &yaml.Node{Kind: n.Kind, Tag: n.Tag, Value: n.Value, Style: n.Style}
	if value.IsText(n) {
		made = value.Text(n.Value)
	}
	for _, child := range n.Content {
		if r.count++; r.count <= maxRendered {
			made.Content = append(made.Content, r.adopted(child, of, place))
		}
	}
	return r.share(made, of, place)
}

// reason words an error for the place of the template n. It names no host, so that it is told once for all.
func (r *renderer) reason(n *yaml.Node, err error) string {
	why := strings.TrimPrefix(err.Error(), r.Files.Pos(n).String()+": ")
	undefined, is := errors.AsType[*jinja.UndefinedError](err)
	switch {
	case !is:
		return why
	case strings.HasPrefix(undefined.Name, "ansible_") && !slices.Contains(connectionVars(), undefined.Name):
		return why + ": facts are not available here, since this is read before a host is contacted"
	}
	return why + `: define it in the inventory or with -e, or write !unsafe "..." if the braces are meant as text`
}

// outcome is the value of a template, and what went into it.
type outcome struct {
	node      *yaml.Node
	err       error
	secret    bool       // the source of a secret
	decrypted bool       // a lookup of an encrypted file
	vaulted   *yaml.Node // a value of an encrypted file
}

func (o *outcome) absorb(part *outcome) {
	o.secret, o.vaulted = o.secret || part.secret, cmp.Or(o.vaulted, part.vaulted)
	o.decrypted = o.decrypted || part.decrypted
}

type hostvarsKey struct{ names, standIn string }

// evaluate renders a node. Each secret has the value standIn; with "" its source is asked.
func (r *renderer) evaluate(ctx context.Context, n *yaml.Node, standIn string) *outcome {
	o := &outcome{}
	home, _ := os.UserHomeDir() // without one, ~ finds nothing
	scope := &variables.Scope{
		Layers: r.layers, Templates: &r.templates.parsed,
		Place: func(n *yaml.Node) string { return r.Files.Pos(n).String() },
		Files: variables.Files{
			Store:  variables.Disk{Files: r.Files, Vaulted: func([]byte) { o.secret, o.decrypted = true, true }},
			Search: []string{r.absolute(r.playbook)}, Home: home,
		},
	}
	scope.Source = func(source *yaml.Node) (string, error) {
		if o.secret = true; standIn != "" {
			return standIn, nil
		}
		return r.reveal(ctx, source)
	}
	scope.Special = func(name string) (*yaml.Node, error) {
		if name == "hostvars" {
			all := r.hostvars(ctx, r.ofOthers(n), standIn)
			o.absorb(all)
			return all.node, all.err
		}
		if defined, _ := scope.Defined(name); defined != nil && r.Files.Vaulted(defined) {
			o.vaulted = cmp.Or(o.vaulted, defined)
		}
		return nil, nil
	}
	o.node, o.err = scope.Render(n)
	return o
}

func (i *Inventory) reveal(ctx context.Context, source *yaml.Node) (string, error) {
	resolved, err := i.Files.Resolve(ctx, source, "")
	if failed, ok := errors.AsType[*config.Error](err); ok {
		return "", errors.New(failed.Problems[0].Message)
	}
	if err != nil {
		return "", err
	}
	return resolved.Value, nil
}

// ofOthers returns the variables that a node, or a variable that it leads to, may take from hostvars.
func (r *renderer) ofOthers(n *yaml.Node) []string {
	var all []string
	seen, scope := map[string]bool{}, variables.Scope{Layers: r.layers}
	var visit func(*yaml.Node)
	visit = func(template *yaml.Node) {
		names, ofOthers := r.templates.uses(template)
		all = append(all, ofOthers...)
		for _, name := range names {
			if defined, _ := scope.Defined(name); defined != nil && !seen[name] {
				seen[name] = true
				eachTemplate(defined, visit)
			}
		}
	}
	eachTemplate(n, visit)
	slices.Sort(all)
	return slices.Compact(all)
}

// hostvars returns some variables of all hosts. One that cannot be rendered for a host is undefined there.
func (i *Inventory) hostvars(ctx context.Context, names []string, standIn string) *outcome {
	key := hostvarsKey{strings.Join(names, " "), standIn}
	if known := i.templates.hostvars[key]; known != nil {
		return known
	}
	i.templates.hostvars[key] = &outcome{err: errRecursive}
	all := &outcome{node: value.Map()}
	for _, h := range slices.Concat(i.Hosts, i.implicit) {
		r, vars := i.renderer(h), value.Map()
		for _, name := range names {
			defined, _ := (&variables.Scope{Layers: r.layers}).Defined(name)
			if defined == nil {
				continue
			}
			if one := r.evaluate(ctx, defined, standIn); one.err == nil {
				value.Set(vars, name, one.node)
				all.absorb(one)
			}
			if i.Files.Vaulted(defined) {
				all.vaulted = defined
			}
		}
		if i.hosts[h.Name] != nil || slices.Contains(names, h.Name) {
			all.node.Content = append(all.node.Content, value.Text(h.Name), vars)
		}
	}
	i.templates.hostvars[key] = all
	return all
}
