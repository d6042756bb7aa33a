package inventory

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

func newMapping(content ...*yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map", Content: content}
}

// nestedMapping returns {a: {b: ... value}}.
func nestedMapping(value *yaml.Node, keys ...string) *yaml.Node {
	for _, key := range slices.Backward(keys) {
		name := jinja.Text(key)
		name.Style = 0
		value = newMapping(name, value)
	}
	return value
}

// withPos gives the generated node n and its descendants the source position of the node "by". Nodes that already have
// a position keep it.
func (f *ec2File) withPos(n, by *yaml.Node) *yaml.Node {
	if n.Line == 0 {
		f.files.Adopt(n, by)
		for _, child := range n.Content {
			f.withPos(child, by)
		}
	}
	return n
}

// buildGroups returns the hosts as a YAML inventory, in which a group may appear many times.
func (f *ec2File) buildGroups(hosts []ec2Host) (*yaml.Node, map[string]Machine) {
	root := f.withPos(nestedMapping(newMapping(), "all", "children", "aws_ec2"), f.Plugin)
	machines := map[string]Machine{}
	for _, h := range hosts {
		c := groupBuilder{ec2File: f, host: h, root: root, scopes: []*yaml.Node{f.instanceFacts(h)}}
		m := Machine{Instance: h.instance, Facts: c.scopes[0], Tags: f.decisiveTags(h), isRemembered: h.isRemembered}
		if h.record.Address.IsValid() {
			m.Defaults = f.withPos(nestedMapping(jinja.Text(h.record.Address.String()), "address"), f.Plugin)
		}
		machines[h.name] = m
		c.build()
	}
	return root, machines
}

func (f *ec2File) instanceFacts(h ec2Host) *yaml.Node {
	vars := h.record.Vars()
	for pair := range slices.Chunk(vars.Content, 2) {
		pair[0].Value = f.VarsPrefix + pair[0].Value + f.VarsSuffix
	}
	return f.withPos(vars, f.Plugin)
}

// decisiveTags returns the instance tags that determine a host's groups: those that the group expressions mention, or
// all tags if the expressions mention none.
func (f *ec2File) decisiveTags(h ec2Host) string {
	written := ""
	for _, e := range f.groups {
		written += e.at.Value + "\n"
	}
	for _, k := range f.KeyedGroups {
		written += k.Key.Value + "\n"
	}
	var named, all []string
	for _, tag := range h.record.Tags {
		all = append(all, fmt.Sprintf("%s=%q", tag.Key, tag.Value))
		if strings.Contains(written, tag.Key) {
			named = append(named, all[len(all)-1])
		}
	}
	return cmp.Or(strings.Join(named, ", "), strings.Join(all, ", "))
}

// groupBuilder applies compose, groups and keyed_groups to a host, in this order.
type groupBuilder struct {
	*ec2File
	host   ec2Host
	root   *yaml.Node
	scopes []*yaml.Node
}

func (c groupBuilder) build() {
	composed := newMapping()
	for _, e := range c.compose {
		if value, err := e.Eval(c.scopes...); c.checkResult(e, err) {
			composed.Content = append(composed.Content, e.name, c.withPos(value, e.at))
		}
	}
	c.addEntry(c.Plugin, composed, "aws_ec2", "hosts", c.host.name)
	c.scopes = append(c.scopes, composed, nestedMapping(jinja.Text(c.host.name), "inventory_hostname"))
	for _, e := range c.groups {
		if member, err := e.True(c.scopes...); c.checkResult(e, err) && member {
			c.addEntry(e.name, newMapping(), safeName(e.name.Value), "hosts", c.host.name)
		}
	}
	for _, k := range c.KeyedGroups {
		c.applyKeyed(k)
	}
}

func (c groupBuilder) addEntry(by, value *yaml.Node, keys ...string) {
	c.root.Content = append(c.root.Content, c.withPos(nestedMapping(value, keys...), by).Content...)
}

// checkResult reports whether an expression succeeded. A failure is recorded as a problem only if the "strict" option
// is set.
func (c groupBuilder) checkResult(e expression, err error) bool {
	if err != nil && c.Strict {
		c.addProblem(e.at, e.path, "fails for %s (instance %s): %v", c.host.name, c.host.record.ID, err)
	}
	return err == nil
}

func (c groupBuilder) applyKeyed(k keyedGroup) {
	value, err := k.key.Eval(c.scopes...)
	if !c.checkResult(k.key, err) {
		return
	}
	names, err := k.groupNames(value)
	if !c.checkResult(k.key, err) {
		return
	}
	parent := jinja.Text("")
	if k.parent.Expression != nil {
		if parent, err = k.parent.Eval(c.scopes...); !c.checkResult(k.parent, err) {
			return
		}
	}
	for _, name := range names {
		if k.Prefix != "" || c.LeadingSeparator {
			name = k.Prefix + k.separatorOrDefault() + name
		}
		if name = safeName(name); name == "" {
			continue
		}
		c.addEntry(k.Key, newMapping(), name, "hosts", c.host.name)
		if pythonString(parent) != "" {
			c.addEntry(k.Parent, newMapping(), safeName(parent.Value), "children", name)
		}
	}
}

func (k keyedGroup) separatorOrDefault() string {
	if k.Separator == nil {
		return "_"
	}
	return *k.Separator
}

// pythonString formats a scalar as Python prints it, but returns "" for null.
func pythonString(n *yaml.Node) string {
	switch n.Tag {
	case "!!null":
		return ""
	case "!!bool":
		return strings.ToUpper(n.Value[:1]) + n.Value[1:]
	}
	return n.Value
}

// groupNames returns the group names, without their prefix, that a keyed_groups entry derives from a value.
func (k keyedGroup) groupNames(node *yaml.Node) (names []string, err error) {
	standIn := *cmp.Or(k.Default, new(string))
	switch {
	case node.Kind == yaml.MappingNode:
		return k.pairNames(node, standIn), nil
	case node.Kind == yaml.SequenceNode:
	case pythonString(node) == "" && k.Default == nil:
		return nil, errors.New("the value is empty: set default_value")
	case !yamlnode.IsNull(node) && node.Tag != "!!str" && node.Tag != "!unsafe":
		return nil, fmt.Errorf("the value %s is not a string, list or mapping: add the filter `| string`", node.Value)
	}
	for _, item := range value.AsList(node) {
		names = append(names, cmp.Or(pythonString(item), standIn))
	}
	return names, nil
}

func (k keyedGroup) pairNames(value *yaml.Node, standIn string) (names []string) {
	for pair := range slices.Chunk(value.Content, 2) {
		if text := cmp.Or(pythonString(pair[1]), standIn); text == "" && k.TrailingSeparator != nil && !*k.TrailingSeparator {
			names = append(names, pair[0].Value)
		} else {
			names = append(names, pair[0].Value+k.separatorOrDefault()+text)
		}
	}
	return names
}
