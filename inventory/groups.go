package inventory

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

var (
	groupName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]*$`)
	hostName  = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)
)

// maxNameLength is the length limit of a DNS name.
const maxNameLength = 253

// ensureGroup returns the named group, creating it if needed.
func (l *loader) ensureGroup(name string, pos config.Pos) *group {
	if g, ok := l.inv.byName[name]; ok {
		return g
	}
	g := &group{name: name, pos: pos, priority: 1, place: len(l.inv.groups)}
	l.inv.byName[name] = g
	l.inv.groups = append(l.inv.groups, g)
	return g
}

// readGroup reads a group's definition. It returns nil if the definition is invalid.
func (l *loader) readGroup(key, body *yaml.Node, above string) *group {
	path := yamlnode.JoinPath(above, key.Value)
	if !groupName.MatchString(key.Value) {
		l.addFatal(key, above, "%q is not a valid group name: use only letters, digits, _ . and -", key.Value)
		return nil
	}
	if !yamlnode.IsNull(body) && body.Kind != yaml.MappingNode {
		l.addFatal(body, path, "a group must be a mapping with the keys hosts, children and vars")
		return nil
	}
	g := l.ensureGroup(key.Value, l.inv.Files.Pos(key))
	for i := 0; i+1 < len(body.Content); i += 2 {
		l.readGroupKey(g, body.Content[i], body.Content[i+1], path)
	}
	return g
}

// readGroupKey reads one key of a group. As in Ansible, keys are processed in file order.
func (l *loader) readGroupKey(g *group, key, body *yaml.Node, path string) {
	known := []string{"hosts", "children", "vars"}
	if !slices.Contains(known, key.Value) {
		l.addFatal(key, path, "unknown key %q%s", key.Value, unknownPart(g, key, body, known))
		return
	}
	path += "." + key.Value
	switch {
	case yamlnode.IsNull(body):
		return
	case body.Kind == yaml.ScalarNode && key.Value != "vars":
		// As in Ansible, a single name counts as a mapping with one key.
		body = &yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{body, {Kind: yaml.ScalarNode, Tag: "!!null"}}}
	case body.Kind != yaml.MappingNode:
		l.addFatal(body, path, "a mapping is expected: write each name as a key (\"db1:\", not \"- db1\"), with its "+
			"settings below it")
		return
	}
	switch key.Value {
	case "vars":
		g.own = append(g.own, layer{"group " + g.name, body})
		l.readPriority(g, body)
	case "children":
		for i := 0; i+1 < len(body.Content); i += 2 {
			if child := l.readGroup(body.Content[i], body.Content[i+1], path); child != nil {
				l.addChild(g, child, l.inv.Files.Pos(body.Content[i]))
			}
		}
	case "hosts":
		for i := 0; i+1 < len(body.Content); i += 2 {
			l.readHosts(g, body.Content[i], body.Content[i+1], path)
		}
	}
}

// readPriority reads ansible_group_priority from a group's variables.
func (l *loader) readPriority(g *group, vars *yaml.Node) {
	_, value := yamlnode.Get(vars, "ansible_group_priority")
	if value == nil {
		return
	}
	priority, err := strconv.Atoi(value.Value)
	if err != nil {
		l.addProblem(value, "ansible_group_priority", "a whole number is expected")
		return
	}
	g.priority = priority
}

func (l *loader) addChild(parent, child *group, pos config.Pos) {
	switch {
	// search child.parents, not parent.children, which is long for "all"
	case l.exceeded, slices.Contains(child.parents, parent):
		return
	case child.name == "all" || parent == child || child.hasDescendant(parent):
		l.problems.Add(pos, parent.name+".children", "the group %s would contain itself", child.name)
		return
	}
	parent.children = append(parent.children, child)
	child.parents = append(child.parents, parent)
	if !parent.raiseHeight(child.height + 1) {
		l.reportLimit(pos, parent.name+".children",
			"groups are nested more than %d levels deep: move the group %s closer to the top level", maxLevels, child.name)
	}
}

// hasDescendant reports whether another group is below this one.
func (g *group) hasDescendant(other *group) bool {
	seen := map[*group]bool{}
	var below func(*group) bool
	below = func(at *group) bool {
		if seen[at] || at.height <= other.height {
			return false
		}
		seen[at] = true
		return slices.ContainsFunc(at.children, func(c *group) bool { return c == other || below(c) })
	}
	return below(g)
}

// readHosts reads a host or a host range, with its variables.
func (l *loader) readHosts(g *group, key, vars *yaml.Node, path string) {
	if len(key.Value) > maxNameLength {
		l.addFatal(key, path, "a host name may have at most %d characters", maxNameLength)
		return
	}
	if address, port := asIPv6(key.Value); address != "" {
		l.addFatal(key, path, "%q is an IPv6 address, not a name: write db1: {ansible_host: %q%s}", key.Value, address, port)
		return
	}
	names, port, ok := l.expandHostEntry(key, path)
	if !ok {
		return
	}
	if !yamlnode.IsNull(vars) && vars.Kind != yaml.MappingNode {
		l.addFatal(vars, path+"."+key.Value, "the variables of a host must be a mapping (name: value)")
		return
	}
	if isGroupKey(key.Value) && len(vars.Content) > 0 && value.Get(vars, "ansible_host") == nil {
		l.problems.Warn(l.inv.Files.Pos(key), path, "%q is read as the name of a host: indent it like \"hosts\"", key.Value)
	}
	for _, name := range names {
		if name == "all" {
			l.addFatal(key, path, "\"all\" is the group of all hosts and cannot be the name of a host")
			return
		}
		if !hostName.MatchString(name) {
			l.addFatal(key, path, "%q is not a valid host name: use only letters, digits, . _ and -, "+
				"beginning with a letter or digit",
				name)
			return
		}
		h := l.ensureHost(name, key)
		if !slices.Contains(h.direct, g) {
			g.hosts = append(g.hosts, h)
			h.direct = append(h.direct, g)
		}
		if port != "" {
			h.own = append(h.own, layer{"host " + name, l.portVar(key, port)})
		}
		if len(vars.Content) > 0 {
			h.own = append(h.own, layer{"host " + name, vars})
		}
	}
}

// expandHostEntry returns the host names that an entry expands to, unless that exceeds the inventory's limits.
func (l *loader) expandHostEntry(key *yaml.Node, path string) (names []string, port string, ok bool) {
	if l.exceeded {
		return nil, "", false
	}
	names, port, err := expandEntry(key.Value, maxHosts)
	hosts := len(l.inv.Hosts) + lists.Count(names, func(name string) bool { return l.inv.hosts[name] == nil })
	switch l.listings += len(names); {
	case errors.Is(err, errHosts) || hosts > maxHosts:
		l.reportLimit(l.inv.Files.Pos(key), path, "%q: %v: correct the range, or split the inventory", key.Value, errHosts)
	case l.listings > maxListings:
		l.reportLimit(l.inv.Files.Pos(key), path,
			"the groups list more than %d hosts in total: list the hosts in one group, and add that group to the children of "+
				"the others", maxListings)
	case err != nil:
		l.addFatal(key, path, "%v", err)
	default:
		return names, port, true
	}
	return nil, "", false
}

func (l *loader) ensureHost(name string, key *yaml.Node) *Host {
	if h, ok := l.inv.hosts[name]; ok {
		return h
	}
	h := &Host{Name: name, pos: l.inv.Files.Pos(key)}
	l.inv.hosts[name] = h
	l.inv.Hosts = append(l.inv.Hosts, h)
	return h
}

// portVar returns the ansible_port variable for a host entry such as "db1:2222".
func (l *loader) portVar(key *yaml.Node, port string) *yaml.Node {
	name := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: "ansible_port"}
	number := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!int", Value: port}
	l.inv.Files.Adopt(name, key)
	l.inv.Files.Adopt(number, key)
	return newMapping(name, number)
}

// unknownPart returns a hint on what an invalid key in a group was probably meant to be.
func unknownPart(g *group, key, body *yaml.Node, known []string) string {
	if body.Kind == yaml.MappingNode {
		for _, part := range known {
			if k, _ := yamlnode.Get(body, part); k != nil && spelling.Nearest(key.Value, known) == "" {
				return " (a group?): groups belong below \"children\""
			}
		}
	}
	if strings.HasPrefix(key.Value, "ansible_") || key.Value == "address" {
		return ": " + g.name + " is a group here: write a host below \"hosts\", and the variables of a group below \"vars\""
	}
	return spelling.DidYouMean(key.Value, known) + ": variables belong below \"vars\""
}

// finishGroups makes the top-level groups children of "all", updates the group "ungrouped", computes the depths, and
// adds localhost.
func (l *loader) finishGroups() {
	l.dropIfExceeded()
	all, ungrouped := l.inv.byName["all"], l.inv.byName["ungrouped"]
	for _, g := range l.inv.groups {
		if g != all && len(g.parents) == 0 {
			l.addChild(all, g, g.pos)
		}
	}
	for _, h := range l.inv.Hosts {
		others := slices.DeleteFunc(slices.Clone(h.direct), func(g *group) bool { return g == all || g == ungrouped })
		switch {
		case len(others) > 0:
			h.direct = slices.DeleteFunc(h.direct, func(g *group) bool { return g == ungrouped })
		case !slices.Contains(h.direct, ungrouped):
			ungrouped.hosts = append(ungrouped.hosts, h)
			h.direct = append(h.direct, ungrouped)
		}
	}
	ungrouped.hosts = slices.DeleteFunc(ungrouped.hosts,
		func(h *Host) bool { return !slices.Contains(h.direct, ungrouped) })
	computeDepths(all)
	l.addImplicitHosts()
}

// computeDepths sets each group's depth, which is the length of the longest path from the group "all". Each group is
// processed after all its parents.
func computeDepths(all *group) {
	waiting := map[*group]int{}
	ready := []*group{all}
	for len(ready) > 0 {
		g := ready[0]
		ready = ready[1:]
		for _, c := range g.children {
			c.depth = max(c.depth, g.depth+1)
			if waiting[c]++; waiting[c] == len(c.parents) {
				ready = append(ready, c)
			}
		}
	}
}

// groupsByPrecedence returns a host's groups, including "all", from lowest to highest Ansible precedence.
func (h *Host) groupsByPrecedence() []*group {
	var groups []*group
	seen := map[*group]bool{}
	var above func(g *group)
	above = func(g *group) {
		if seen[g] {
			return
		}
		seen[g] = true
		groups = append(groups, g)
		for _, parent := range g.parents {
			above(parent)
		}
	}
	for _, g := range h.direct {
		above(g)
	}
	slices.SortFunc(groups, func(a, b *group) int {
		return cmp.Or(cmp.Compare(a.depth, b.depth), cmp.Compare(a.priority, b.priority), cmp.Compare(a.name, b.name))
	})
	return groups
}

// addImplicitHosts adds localhost and 127.0.0.1, unless a host or group has that name. They get the variables of the
// group "all", but no group lists them.
func (l *loader) addImplicitHosts() {
	for _, name := range []string{"localhost", "127.0.0.1"} {
		if l.inv.hosts[name] != nil || l.inv.byName[name] != nil {
			continue
		}
		l.inv.implicit = append(l.inv.implicit, &Host{
			Name: name, direct: []*group{l.inv.byName["all"]},
			own: []layer{{"implicit host " + name, nestedMapping(value.Text("local"), "ansible_connection")}},
		})
	}
}
