package inventory

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// The slips in this file are warnings, since each can also be meant: an inventory may be shared with other tools.

// warnOfSlip warns if the unused variable at an index of vars was probably meant for a role. It reports whether it did.
func (c checker) warnOfSlip(vars *yaml.Node, at int) bool {
	key := vars.Content[at]
	name, pos := key.Value, c.inv.Files.Pos(key)
	visible := strings.TrimFunc(strings.Map(dropInvisible, name), unicode.IsSpace)
	meant := c.findSectionWithKeys(visible, vars.Content[at+1])
	neighbour := c.findNeighbourWithKey(vars, at, name)
	switch {
	case visible != name:
		c.problems.Warn(pos, "", "the variable %+q has no effect, since its name has an invisible character: write %q",
			name, cmp.Or(meant, visible))
	case (neighbour != "" || meant != "") && c.isAliased(vars.Content[at+1]):
		return false
	case neighbour != "":
		c.problems.Warn(pos, "", "the variable %+q has no effect (did you mean %s.%s?): indent it below %[2]s", name,
			neighbour, name)
	case meant != "":
		c.problems.Warn(pos, "", "the variable %+q has no effect, but it has the keys of the section %s: name it %[2]s",
			name, meant)
	default:
		return false
	}
	return true
}

// isAliased reports whether a role's section gets a value by a YAML alias or merge key, and so shares its nodes.
func (c checker) isAliased(n *yaml.Node) bool {
	var shares func(*yaml.Node) bool
	shares = func(other *yaml.Node) bool {
		return other == n || slices.Contains(n.Content, other) || slices.ContainsFunc(other.Content, shares)
	}
	for _, h := range c.inv.Hosts {
		for _, layer := range h.layers {
			for key, section := range value.Pairs(layer.node) {
				if slices.Contains(c.known, key.Value) && shares(section) {
					return true
				}
			}
		}
	}
	return false
}

func dropInvisible(r rune) rune {
	if !unicode.IsPrint(r) || unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector) {
		return -1
	}
	return r
}

// findNeighbourWithKey returns the nearest section above or below an index of vars that has a key, or "".
func (c checker) findNeighbourWithKey(vars *yaml.Node, at int, key string) string {
	for _, step := range []int{-2, 2} {
		for other := at + step; other >= 0 && other < len(vars.Content); other += step {
			section := vars.Content[other].Value
			keys, isSection := c.inv.SectionKeys[section]
			if slices.Contains(keys, key) {
				return section
			}
			if isSection {
				break
			}
		}
	}
	return ""
}

// findSectionWithKeys returns the section to which most keys of a variable belong, or "". Any tool has keys such as
// port and name, so those alone prove nothing.
func (c checker) findSectionWithKeys(name string, n *yaml.Node) string {
	if n.Kind != yaml.MappingNode {
		return ""
	}
	best, maxMatches := "", 0
	for _, section := range c.known { // in the roles' order, so that ca_certificate alone means pki
		matches, evidence := 0, 0
		for key := range value.Pairs(n) {
			if slices.Contains(c.inv.SectionKeys[section], key.Value) {
				matches++
				evidence += c.weighKey(section, key.Value)
			}
		}
		switch {
		case matches*2 <= len(n.Content)/2:
		case spelling.Distance(name, section) <= 1:
			return section
		case evidence >= 2 && matches > maxMatches:
			best, maxMatches = section, matches
		}
	}
	return best
}

// weighKey returns 0 for a key that several sections have, and otherwise 1. One such as pki's ca_certificate counts 2,
// since nothing else shows that slip until it is too late for TLS.
func (c checker) weighKey(section, key string) int {
	if section == "pki" && strings.Contains(key, "_") {
		return 2
	}
	sections := 0
	for _, keys := range c.inv.SectionKeys {
		if slices.Contains(keys, key) {
			sections++
		}
	}
	if sections > 1 {
		return 0
	}
	return 1
}

// warnOfCurlyQuotes warns of values in the quotes of a word processor, which YAML takes for a part of the value.
func (c checker) warnOfCurlyQuotes(n *yaml.Node, path string) {
	switch n.Kind {
	case yaml.MappingNode:
		for key, inner := range value.Pairs(n) {
			c.warnOfCurlyQuotes(inner, yamlnode.JoinPath(path, key.Value))
		}
	case yaml.SequenceNode:
		for _, item := range n.Content {
			c.warnOfCurlyQuotes(item, path)
		}
	default:
		if n.Style == 0 && strings.IndexAny(n.Value, "“”„‘’‚") == 0 {
			c.problems.Warn(c.inv.Files.Pos(n), path, `typographic quotes become a part of the value: write " or '`)
		}
	}
}

// isGroupKey reports whether a host's name is that of a group's key, which happens if that is indented too far.
func isGroupKey(name string) bool { return name == "vars" || name == "children" }

// clusterNaming is a place that gives the group "all" a cluster's name.
type clusterNaming struct {
	name string
	pos  config.Pos
	dir  string // of the inventory
	file string // the inventory; "" for its group_vars
}

// warnOfMergedClusters warns if two inventories give the group "all" different cluster names. Their hosts then form one
// cluster.
func (i *Inventory) warnOfMergedClusters(p *config.Problems) {
	var namings []clusterNaming // by rising precedence
	add := func(l layer, root string) {
		n := nodeAt(l.node, []string{"cluster", "name"})
		if n == nil || n.Kind != yaml.ScalarNode || yamlnode.IsNull(n) {
			return
		}
		naming := clusterNaming{name: n.Value, pos: i.Files.Pos(n), dir: root}
		if root == "" {
			naming.dir, naming.file = filepath.Dir(naming.pos.File), naming.pos.File
		}
		namings = append(namings, naming)
	}
	all := i.byName["all"]
	for _, l := range all.own {
		add(l, "")
	}
	for at, layers := range all.files {
		for _, l := range layers {
			add(l, i.varsRoots[at])
		}
	}
	for at, lost := range namings {
		last := namings[len(namings)-1]
		isReplaced := slices.ContainsFunc(namings[at+1:], func(later clusterNaming) bool {
			return later.isSameInventory(lost)
		})
		if !isReplaced && lost.name != last.name {
			p.Warn(last.pos, "cluster.name", "%q replaces %q (%s) for the hosts of both inventories, since both set it for "+
				"the group all: pass one inventory at a time, or set each name for a group of that cluster's hosts",
				last.name, lost.name, lost.pos)
		}
	}
}

func (n clusterNaming) isSameInventory(other clusterNaming) bool {
	return sameFile(n.dir, other.dir) && (n.file == "" || other.file == "" || n.file == other.file)
}
