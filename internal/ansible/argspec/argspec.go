// Package argspec checks variables against the options of a role's meta/argument_specs.yml, by Ansible's rules.
package argspec

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/spelling"
)

// Fault is a value that its option does not allow. The message never has the value, which may be a secret.
type Fault struct {
	Option  string     // the outermost one
	Node    *yaml.Node // the value or key; nil if it is missing
	Message string
}

const tagUnknown = "!unknown"

// Unknown returns a placeholder for a value that is set and cannot be evaluated. It passes every check.
func Unknown() *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Tag: tagUnknown} }

func isUnknown(n *yaml.Node) bool { return n != nil && n.Tag == tagUnknown }

// Names returns the names of options, with their aliases.
func Names(options *yaml.Node) (names []string) {
	for name, spec := range value.Pairs(options) {
		names = append(append(names, name.Value), textsOf(value.Get(spec, "aliases"))...)
	}
	return names
}

// Strip returns a copy of options without their documentation.
func Strip(options *yaml.Node) *yaml.Node {
	stripped := value.Map()
	for name, spec := range value.Pairs(options) {
		spec = value.Only(spec, func(key string) bool { return key != "description" && key != "version_added" })
		if inner := value.Get(spec, "options"); value.IsMap(inner) {
			value.Set(spec, "options", Strip(inner))
		}
		stripped.Content = append(stripped.Content, name, spec)
	}
	return stripped
}

// Check returns the faults of arguments. Both options and arguments are rendered mappings.
func Check(options, arguments *yaml.Node) []Fault {
	var c checker
	c.checkMapping("", value.Set(value.Map(), "options", options), arguments)
	return c.faults
}

type checker struct {
	faults  []Fault
	option  string
	partial bool // keys may be missing, since a host gets only those that its tasks use
}

func (c *checker) addFault(n *yaml.Node, message string) {
	c.faults = append(c.faults, Fault{c.option, n, message})
}

// checkMapping checks the keys of a mapping. prefix is its path with a final dot, or "".
func (c *checker) checkMapping(prefix string, spec, mapping *yaml.Node) {
	options, given := value.Get(spec, "options"), value.Join(mapping)
	if !value.IsMap(options) {
		return
	}
	names := Names(options)
	for key := range value.Pairs(mapping) {
		if !slices.Contains(names, key.Value) {
			c.addFault(key, prefix+key.Value+" is not an option"+spelling.DidYouMean(key.Value, names))
		}
	}
	defer func(outer bool) { c.partial = outer }(c.partial)
	c.partial = c.partial || value.IsWithheld(mapping, variables.SomeKeys)
	for name, option := range value.Pairs(options) {
		if prefix == "" {
			c.option = name.Value
		}
		c.checkOption(prefix+name.Value, name.Value, option, given)
	}
	if !c.partial {
		c.checkRelations(prefix, spec, mapping, given)
	}
}

// checkOption checks one key of given, and leaves its default or its converted value there.
func (c *checker) checkOption(path, name string, spec, given *yaml.Node) {
	n, fallback := value.Get(given, name), value.Get(spec, "default")
	for _, alias := range textsOf(value.Get(spec, "aliases")) {
		n = cmp.Or(value.Get(given, alias), n)
	}
	required := jinja.Truth(value.Get(spec, "required"))
	if n == nil && !value.IsNull(fallback) {
		n = fallback
	}
	switch {
	case n != nil:
		if !value.IsNull(n) || required || !value.IsNull(fallback) {
			n = c.convertValue(path, spec, n)
		}
		value.Set(given, name, n)
		c.checkChoices(path, value.Get(spec, "choices"), n)
	case required && !c.partial:
		c.addFault(nil, path+" is required")
	}
	if value.IsNull(n) && jinja.Truth(value.Get(spec, "apply_defaults")) {
		c.checkMapping(path+".", spec, value.Map())
	}
}

// convertValue returns a value as the type of its option, and checks what it contains.
func (c *checker) convertValue(path string, spec, n *yaml.Node) *yaml.Node {
	made := c.convertTo(cmp.Or(value.Get(spec, "type"), value.Text("str")).Value, path, spec, n)
	elements := value.Get(spec, "elements")
	if made.Kind != yaml.SequenceNode || value.IsNull(elements) {
		return made
	}
	list := value.List()
	for at, item := range made.Content {
		list.Content = append(list.Content, c.convertTo(elements.Value, fmt.Sprintf("%s[%d]", path, at), spec, item))
	}
	return list
}

func (c *checker) convertTo(kind, path string, spec, n *yaml.Node) *yaml.Node {
	if isUnknown(n) {
		return n
	}
	made := convert(kind, n)
	if made == nil {
		c.addFault(n, path+" must be of type "+kind)
		return Unknown()
	}
	if kind == "dict" && value.IsMap(made) {
		c.checkMapping(path+".", spec, made)
	}
	return made
}

func (c *checker) checkChoices(path string, choices, n *yaml.Node) {
	if choices == nil || choices.Kind != yaml.SequenceNode || slices.ContainsFunc(choices.Content, isUnknown) {
		return
	}
	items := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		items = n.Content
	}
	for _, item := range items {
		isItem := func(choice *yaml.Node) bool { return isSame(item, choice) }
		if !isUnknown(item) && !slices.ContainsFunc(choices.Content, isItem) {
			c.addFault(item, path+" must be one of "+strings.Join(textsOf(choices), ", "))
		}
	}
}

// isSame compares a value with a choice. An unquoted yes, which YAML reads as true, is the choice "yes".
func isSame(n, choice *yaml.Node) bool {
	yes, boolean := value.Boolean(choice)
	return jinja.Str(n) == jinja.Str(choice) || boolean && jinja.Str(n) == jinja.Str(value.Bool(yes))
}

// textsOf returns the items of a list, or a single value, as strings.
func textsOf(n *yaml.Node) []string {
	if value.IsText(n) {
		return []string{n.Value}
	}
	return lists.Map(itemsOf(n), jinja.Str)
}

func itemsOf(n *yaml.Node) []*yaml.Node {
	if n == nil || n.Kind != yaml.SequenceNode {
		return nil
	}
	return n.Content
}
