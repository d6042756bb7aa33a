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
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

var (
	errRecursive = errors.New("the variable is recursive: its value depends on itself")

	// reference matches a template that is only a reference to a variable or to a value inside one.
	reference = regexp.MustCompile(`^\{\{\s*([A-Za-z_]\w*)((?:\.\w+|\[\d+\]|\['[\w-]+'\]|\["[\w-]+"\])*)\s*\}\}$`)
	stepOf    = regexp.MustCompile(`[\w-]+`)
)

// result identifies a node that was rendered from another one. Hosts with equal results share the node.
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
	bytes  int
}

// renderVar returns a host's variable with its templates rendered.
func (i *Inventory) renderVar(h *Host, name string, n *yaml.Node) *yaml.Node {
	i.templates.mu.Lock()
	defer i.templates.mu.Unlock()
	made, known := i.templates.sections[section{h, name}]
	if !known {
		made = i.newRenderer(h).renderNode(n)
		i.templates.sections[section{h, name}] = made
	}
	return made
}

func (i *Inventory) newRenderer(h *Host) *renderer {
	vars := i.taskVars(h)
	return &renderer{Inventory: i, host: h, layers: []*yaml.Node{vars.Own, vars.Extra, vars.Magic}}
}

// renderNode renders the templates below n. Subtrees without a template are shared, not copied.
func (r *renderer) renderNode(n *yaml.Node) *yaml.Node {
	r.count += len(r.open) * len(n.Content)
	switch {
	case yamlnode.IsTemplate(n):
		return r.renderTemplate(n)
	case !holdsTemplate(n):
		return n
	case n.Tag == value.TagUnsafe:
		return r.typedNode(n)
	}
	made := &yaml.Node{Kind: n.Kind, Tag: n.Tag}
	for at, child := range n.Content {
		if n.Kind != yaml.MappingNode || at%2 == 1 {
			child = r.renderNode(child)
		}
		switch {
		case !variables.IsOmit(child):
			made.Content = append(made.Content, child)
		case n.Kind == yaml.MappingNode:
			made.Content = made.Content[:len(made.Content)-1]
		}
	}
	return r.internNode(made, n, n)
}

// internNode returns the cached node that equals "made", so that hosts share identical results. On a cache miss, it
// caches and returns "made" itself.
func (r *renderer) internNode(made, of, place *yaml.Node) *yaml.Node {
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

func (r *renderer) renderTemplate(n *yaml.Node) *yaml.Node {
	made, place, err := r.templateValue(n)
	value.Walk(made, func(part *yaml.Node) { r.bytes += len(part.Value) + 1 }) // empty strings count too
	if err := cmp.Or(r.checkLimits(), err); err != nil {
		failed := *n
		yamlnode.MarkUnrendered(&failed, r.errorMessage(n, err))
		return r.internNode(&failed, n, n)
	}
	marked := *made
	yamlnode.MarkRendered(&marked, n)
	return r.internNode(&marked, n, place)
}

// templateValue evaluates template n. It returns the result, and the node from which the result takes its source
// position.
func (r *renderer) templateValue(n *yaml.Node) (made, place *yaml.Node, err error) {
	named := r.resolveReference(n, 0)
	switch {
	case r.checkLimits() != nil:
		return nil, nil, r.checkLimits()
	case slices.Contains(r.open, n):
		return nil, nil, errRecursive
	case named == nil || value.IsTemplate(named):
		return r.computeValue(n)
	case named.Kind == yaml.ScalarNode && !variables.IsSource(named) && !r.Files.Vaulted(named):
		return named, n, nil
	}
	r.open = append(r.open, n)
	made = r.renderNode(named)
	r.open = r.open[:len(r.open)-1]
	if r.Files.Pos(named).File == "" { // the referenced node is generated, like the magic variable "groups"
		return r.copyResult(made, n, n), n, nil
	}
	// Use the position of the referenced node. A !file path then stays relative to its own YAML file, and a value from a
	// vault file stays marked as encrypted.
	return made, named, nil
}

// resolveReference returns the node that a plain reference such as "{{ x }}" points to, following chains of references.
// It returns nil for any other template.
func (r *renderer) resolveReference(n *yaml.Node, depth int) *yaml.Node {
	found := reference.FindStringSubmatch(n.Value)
	if r.count++; found == nil || depth > maxLevels || r.count > maxRendered {
		return nil
	}
	at := r.lookupVariable(found[1], depth)
	for _, step := range stepOf.FindAllString(found[2], -1) {
		if at == nil || variables.IsSource(at) {
			return nil
		}
		if at.Kind == yaml.SequenceNode && yamlnode.Has(at, "["+step+"]") {
			at = r.followReference(yamlnode.Find(at, "["+step+"]"), depth)
			continue
		}
		at = r.followReference(value.Get(at, step), depth)
	}
	return at
}

func (r *renderer) lookupVariable(name string, depth int) *yaml.Node {
	n, _ := (&variables.Scope{Layers: r.layers}).Defined(name)
	return r.followReference(n, depth)
}

func (r *renderer) followReference(n *yaml.Node, depth int) *yaml.Node {
	if value.IsTemplate(n) {
		return cmp.Or(r.resolveReference(n, depth+1), n)
	}
	return n
}

// computeValue evaluates a template without fetching secrets. Parts of the result that depend on a secret become
// secrets that are computed later.
func (r *renderer) computeValue(n *yaml.Node) (made, place *yaml.Node, err error) {
	// Secrets may be unneeded or come from an untrusted source, so render twice with different placeholders. Any part that
	// differs between the two results depends on a secret.
	first := r.evalNode(context.Background(), n, "one-stand-in")
	place = cmp.Or(first.vaulted, n)
	switch {
	case first.err != nil && (!first.secret || variables.IsUndefined(first.err)):
		return nil, nil, first.err
	case !first.secret:
		return r.copyResult(first.node, n, place), place, nil
	case first.err != nil, first.decrypted, first.node.Kind == yaml.ScalarNode && r.namesSecret(n):
		return r.derivedSecret(n, nil), n, nil
	}
	second := r.evalNode(context.Background(), n, "ANOTHER/STAND/IN/2")
	return r.copyResult(r.deriveDifferences(n, first.node, second.node, nil), n, place), place, nil
}

// namesSecret reports whether a template uses a variable that is itself a secret, as opposed to a list or mapping that
// contains a secret.
func (r *renderer) namesSecret(n *yaml.Node) bool {
	names, _ := r.templates.usedVariables(n)
	return slices.ContainsFunc(names, func(name string) bool {
		named := r.lookupVariable(name, 0)
		return named != nil && variables.IsSource(named)
	})
}

// deriveDifferences compares two renderings of template n that used different placeholders for secrets. It returns a
// copy of the first rendering, in which each value that differs is replaced by a lazily computed secret.
func (r *renderer) deriveDifferences(n, one, other *yaml.Node, path []int) *yaml.Node {
	if other == nil || one.Value != other.Value || len(one.Content) != len(other.Content) {
		return r.derivedSecret(n, slices.Clone(path))
	}
	made := *one
	made.Content = nil
	for at, child := range one.Content {
		made.Content = append(made.Content, r.deriveDifferences(n, child, other.Content[at], append(path, at)))
	}
	return &made
}

// derivedSecret returns a lazily computed secret. Its value is the part of template n's result that path selects.
func (r *renderer) derivedSecret(n *yaml.Node, path []int) *yaml.Node {
	return r.Files.Derive(func(ctx context.Context) (string, error) {
		r.templates.mu.Lock()
		defer r.templates.mu.Unlock()
		full := r.evalNode(ctx, n, "")
		if full.err != nil {
			return "", &rewordedError{r.errorMessage(n, full.err), full.err}
		}
		at := full.node
		for _, step := range path {
			if step >= len(at.Content) {
				return "", errors.New("the length of this list or mapping depends on a secret: write out its items instead of " +
					"using a template")
			}
			at = at.Content[step]
		}
		return jinja.Str(at), nil
	})
}

// copyResult copies the result of a template. The copy gets a position, and its strings are marked so that they are
// never rendered again.
func (r *renderer) copyResult(n, of, place *yaml.Node) *yaml.Node {
	made := &yaml.Node{Kind: n.Kind, Tag: n.Tag, Value: n.Value, Style: n.Style}
	if value.IsText(n) || value.IsDate(n) { // no role has a key of the type date
		made = value.Text(n.Value)
	}
	for _, child := range n.Content {
		if r.count++; r.count <= maxRendered {
			made.Content = append(made.Content, r.copyResult(child, of, place))
		}
	}
	return r.internNode(made, of, place)
}

// errorMessage formats an error for the position of template n. It omits the host, so that the error is reported only
// once for all hosts.
func (r *renderer) errorMessage(n *yaml.Node, err error) string {
	why := strings.TrimPrefix(err.Error(), r.Files.Pos(n).String()+": ")
	undefined, is := errors.AsType[*jinja.UndefinedError](err)
	switch {
	case !is:
		return why
	case strings.HasPrefix(undefined.Name, "ansible_") && !slices.Contains(connectionVars(), undefined.Name):
		return why + ": facts are not available here, since this value is read before a host is contacted"
	}
	return why + `: define it in the inventory or with -e, or write !unsafe "..." if the braces are meant as text`
}

// outcome is the value of a template, and which sensitive inputs it used.
type outcome struct {
	node      *yaml.Node
	err       error
	secret    bool       // it used a secret source
	decrypted bool       // it looked up an encrypted file
	vaulted   *yaml.Node // a value that it used from an encrypted file
}

func (o *outcome) mergeInputs(part *outcome) {
	o.secret, o.vaulted = o.secret || part.secret, cmp.Or(o.vaulted, part.vaulted)
	o.decrypted = o.decrypted || part.decrypted
}

type hostvarsKey struct{ names, standIn string }

// evalNode renders a node, using standIn as the value of every secret. If standIn is "", it fetches the real secrets.
func (r *renderer) evalNode(ctx context.Context, n *yaml.Node, standIn string) *outcome {
	o := &outcome{}
	home, _ := os.UserHomeDir() // without a home directory, ~ matches nothing
	scope := &variables.Scope{
		Layers: r.layers, Templates: &r.templates.parsed, RendersKeys: true,
		Place: func(n *yaml.Node) string { return r.Files.Pos(n).String() },
		Files: variables.Files{
			Store:  variables.Disk{Files: r.Files, Vaulted: func([]byte) { o.secret, o.decrypted = true, true }},
			Search: []string{r.absPath(r.playbook)}, Home: home,
		},
	}
	scope.Source = func(source *yaml.Node) (string, error) {
		if o.secret = true; standIn != "" {
			return standIn, nil
		}
		return r.fetchSecret(ctx, source)
	}
	scope.Special = func(name string) (*yaml.Node, error) {
		if name == "hostvars" {
			all := r.renderHostvars(ctx, r.hostvarsUsed(n), standIn)
			o.mergeInputs(all)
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

// rewordedError keeps its cause, so that a wrong vault password is reported once, and not for each template.
type rewordedError struct {
	message string
	cause   error
}

func (e *rewordedError) Error() string { return e.message }

func (e *rewordedError) Unwrap() error { return e.cause }

func (i *Inventory) fetchSecret(ctx context.Context, source *yaml.Node) (string, error) {
	resolved, err := i.Files.Resolve(ctx, source, "")
	if failed, ok := errors.AsType[*config.Error](err); ok {
		return "", &rewordedError{failed.Problems[0].Message, err}
	}
	if err != nil {
		return "", err
	}
	return resolved.Value, nil
}

// hostvarsUsed returns the variables that a node may read from hostvars, directly or through other variables.
func (r *renderer) hostvarsUsed(n *yaml.Node) []string {
	var all []string
	seen, scope := map[string]bool{}, variables.Scope{Layers: r.layers}
	var visit func(*yaml.Node)
	visit = func(template *yaml.Node) {
		names, ofOthers := r.templates.usedVariables(template)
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

// renderHostvars returns the named variables of all hosts. A variable that cannot be rendered for a host is undefined
// for that host.
func (i *Inventory) renderHostvars(ctx context.Context, names []string, standIn string) *outcome {
	key := hostvarsKey{strings.Join(names, " "), standIn}
	if known := i.templates.hostvars[key]; known != nil {
		return known
	}
	i.templates.hostvars[key] = &outcome{err: errRecursive}
	all := &outcome{node: value.Map()}
	for _, h := range slices.Concat(i.Hosts, i.implicit) {
		r, vars := i.newRenderer(h), value.Map()
		for _, name := range names {
			defined, _ := (&variables.Scope{Layers: r.layers}).Defined(name)
			if defined == nil {
				continue
			}
			if one := r.evalNode(ctx, defined, standIn); one.err == nil {
				value.Set(vars, name, one.node)
				all.mergeInputs(one)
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
