package inventory

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/jinja"
)

func mapping(content ...*yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map", Content: content}
}

// nested returns {a: {b: ... value}}.
func nested(value *yaml.Node, keys ...string) *yaml.Node {
	for _, key := range slices.Backward(keys) {
		name := jinja.Text(key)
		name.Style = 0
		value = mapping(name, value)
	}
	return value
}

// placed gives a made node, and those below it that have no place, the place of what it was made by.
func (f *ec2File) placed(n, by *yaml.Node) *yaml.Node {
	if n.Line == 0 {
		f.files.Adopt(n, by)
		for _, child := range n.Content {
			f.placed(child, by)
		}
	}
	return n
}

// construct returns the hosts as a YAML inventory, in which a group may come up many times.
func (f *ec2File) construct(hosts []ec2Host) (*yaml.Node, map[string]Machine) {
	root := f.placed(nested(mapping(), "all", "children", "aws_ec2"), f.Plugin)
	machines := map[string]Machine{}
	for _, h := range hosts {
		c := construction{ec2File: f, host: h, root: root, scopes: []*yaml.Node{f.facts(h)}}
		m := Machine{Instance: h.instance, Facts: c.scopes[0], Tags: f.decisiveTags(h)}
		if h.record.Address.IsValid() {
			m.Defaults = f.placed(nested(jinja.Text(h.record.Address.String()), "address"), f.Plugin)
		}
		machines[h.name] = m
		c.run()
	}
	return root, machines
}

func (f *ec2File) facts(h ec2Host) *yaml.Node {
	vars := h.record.Vars()
	for pair := range slices.Chunk(vars.Content, 2) {
		pair[0].Value = f.VarsPrefix + pair[0].Value + f.VarsSuffix
	}
	return f.placed(vars, f.Plugin)
}

// decisiveTags returns the tags that the expressions for groups name, or else all.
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

// construction applies compose, groups and keyed_groups to a host, in this order.
type construction struct {
	*ec2File
	host   ec2Host
	root   *yaml.Node
	scopes []*yaml.Node
}

func (c construction) run() {
	composed := mapping()
	for _, e := range c.compose {
		if value, err := e.Eval(c.scopes...); c.passes(e, err) {
			composed.Content = append(composed.Content, e.name, c.placed(value, e.at))
		}
	}
	c.add(c.Plugin, composed, "aws_ec2", "hosts", c.host.name)
	c.scopes = append(c.scopes, composed, nested(jinja.Text(c.host.name), "inventory_hostname"))
	for _, e := range c.groups {
		if member, err := e.True(c.scopes...); c.passes(e, err) && member {
			c.add(e.name, mapping(), safeName(e.name.Value), "hosts", c.host.name)
		}
	}
	for _, k := range c.KeyedGroups {
		c.keyed(k)
	}
}

func (c construction) add(by, value *yaml.Node, keys ...string) {
	c.root.Content = append(c.root.Content, c.placed(nested(value, keys...), by).Content...)
}

// passes reports whether an expression has a value. Its failure is an error only with strict.
func (c construction) passes(e expression, err error) bool {
	if err != nil && c.Strict {
		c.problem(e.at, e.path, "fails for %s (instance %s): %v", c.host.name, c.host.record.ID, err)
	}
	return err == nil
}

func (c construction) keyed(k keyedGroup) {
	value, err := k.key.Eval(c.scopes...)
	if !c.passes(k.key, err) {
		return
	}
	names, err := k.names(value)
	if !c.passes(k.key, err) {
		return
	}
	parent := jinja.Text("")
	if k.parent.Expression != nil {
		if parent, err = k.parent.Eval(c.scopes...); !c.passes(k.parent, err) {
			return
		}
	}
	for _, name := range names {
		if k.Prefix != "" || c.LeadingSeparator {
			name = k.Prefix + k.separator() + name
		}
		if name = safeName(name); name == "" {
			continue
		}
		c.add(k.Key, mapping(), name, "hosts", c.host.name)
		if printed(parent) != "" {
			c.add(k.Parent, mapping(), safeName(parent.Value), "children", name)
		}
	}
}

func (k keyedGroup) separator() string {
	if k.Separator == nil {
		return "_"
	}
	return *k.Separator
}

// printed returns a scalar as Python prints it, and "" for none.
func printed(n *yaml.Node) string {
	switch n.Tag {
	case "!!null":
		return ""
	case "!!bool":
		return strings.ToUpper(n.Value[:1]) + n.Value[1:]
	}
	return n.Value
}

// names returns the groups that the key's value stands for, without the prefix.
func (k keyedGroup) names(value *yaml.Node) (names []string, err error) {
	standIn := *cmp.Or(k.Default, new(string))
	switch {
	case value.Kind == yaml.MappingNode:
		return k.pairNames(value, standIn), nil
	case value.Kind == yaml.SequenceNode:
	case printed(value) == "" && k.Default == nil:
		return nil, errors.New("the value is empty: write default_value")
	case !config.IsNull(value) && value.Tag != "!!str" && value.Tag != "!unsafe":
		return nil, fmt.Errorf("the value %s is no text, list or mapping: add | string", value.Value)
	}
	for _, item := range items(value) {
		names = append(names, cmp.Or(printed(item), standIn))
	}
	return names, nil
}

func (k keyedGroup) pairNames(value *yaml.Node, standIn string) (names []string) {
	for pair := range slices.Chunk(value.Content, 2) {
		if text := cmp.Or(printed(pair[1]), standIn); text == "" && k.TrailingSeparator != nil && !*k.TrailingSeparator {
			names = append(names, pair[0].Value)
		} else {
			names = append(names, pair[0].Value+k.separator()+text)
		}
	}
	return names
}
