package inventory

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/base/wildcard"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

var subscript = regexp.MustCompile(`^(.+)\[(?:(-?\d+)|(\d+)[:-](\d*))\]$`)

// matchTerm returns the hosts that one term matches.
func (i *Inventory) matchTerm(term string) ([]*Host, error) {
	if h := i.Host(term); h != nil {
		return []*Host{h}, nil
	}
	parts := subscript.FindStringSubmatch(term)
	if parts == nil || strings.HasPrefix(term, "~") {
		return i.matchName(term)
	}
	hosts, err := i.matchName(parts[1])
	if err != nil || len(hosts) == 0 {
		return nil, err
	}
	from, to, err := parseSubscript(parts, len(hosts))
	if err != nil || from < 0 || from >= len(hosts) {
		return nil, fmt.Errorf("%q: %s has %d hosts, and subscripts start at 0", term, parts[1], len(hosts))
	}
	return hosts[from : min(to, len(hosts)-1)+1], nil
}

// parseSubscript parses [2], [-1], [0:2] and [1:]. The end is inclusive.
func parseSubscript(parts []string, size int) (from, to int, err error) {
	if parts[2] != "" {
		from, err = strconv.Atoi(parts[2])
		if from < 0 {
			from += size
		}
		return from, from, err
	}
	if from, err = strconv.Atoi(parts[3]); err != nil {
		return 0, 0, err
	}
	to = size - 1
	if parts[4] != "" {
		to, err = strconv.Atoi(parts[4])
	}
	if to < from {
		err = strconv.ErrRange
	}
	return from, to, err
}

// matchName returns the hosts of the groups that match a name, glob or regular expression. It also matches host names
// if no group matches or the expression has wildcards.
func (i *Inventory) matchName(expression string) ([]*Host, error) {
	matches, err := compileMatcher(expression)
	if err != nil {
		return nil, err
	}
	var hosts []*Host
	group := false
	for _, g := range i.groups {
		if matches(g.name) {
			group = true
			hosts = append(hosts, i.hostsOf(g)...)
		}
	}
	if !group || strings.ContainsAny(expression, "~.?*[") {
		for _, h := range i.Hosts {
			if matches(h.Name) {
				hosts = append(hosts, h)
			}
		}
	}
	hosts = dedupHosts(hosts)
	if !group && len(hosts) == 0 && !i.mayLack(expression) {
		return nil, fmt.Errorf("no host or group is called %q%s", expression, i.suggestName(expression))
	}
	return hosts, nil
}

// mayLack reports whether a name in a host pattern may match nothing without causing an error. This is true for pgrun's
// own groups, such as etcd, and for every name after a cloud query has failed.
func (i *Inventory) mayLack(name string) bool {
	return i.dynamic && i.broken || slices.Contains(i.roleGroups(), name)
}

// compileMatcher accepts a name, a glob, or ~ followed by a regular expression. As in Ansible, the regular expression
// is not anchored at the end.
func compileMatcher(expression string) (func(string) bool, error) {
	regex, ok := strings.CutPrefix(expression, "~")
	if !ok {
		return func(name string) bool { return wildcard.Match(expression, name) }, nil
	}
	compiled, err := regexp.Compile("^(?:" + regex + ")")
	if err != nil {
		return nil, fmt.Errorf("%q is not a regular expression: %w", regex, err)
	}
	return compiled.MatchString, nil
}

// suggestName returns a hint for a pattern that matches nothing.
func (i *Inventory) suggestName(expression string) string {
	if near := spelling.Suggest(expression, i.allNames()); near != "" {
		return near
	}
	groups := []string{"all"}
	for _, g := range i.groups {
		if g.name != "all" && g.name != "ungrouped" {
			groups = append(groups, g.name)
		}
	}
	if list := strings.Join(groups, ", "); len(list) <= 120 {
		return " (groups: " + list + ")"
	}
	return ""
}

// dedupHosts removes duplicate hosts.
func dedupHosts(hosts []*Host) []*Host {
	seen := make(map[*Host]bool, len(hosts))
	return slices.DeleteFunc(hosts, func(h *Host) bool {
		again := seen[h]
		seen[h] = true
		return again
	})
}

// hostsOf returns the hosts of a group and its descendants, breadth first. Subscripts such as group[0] use this order.
func (i *Inventory) hostsOf(g *group) []*Host {
	var hosts []*Host
	seen := map[*group]bool{g: true}
	for queue := []*group{g}; len(queue) > 0; queue = queue[1:] {
		hosts = append(hosts, queue[0].hosts...)
		for _, child := range queue[0].children {
			if !seen[child] {
				seen[child] = true
				queue = append(queue, child)
			}
		}
	}
	return dedupHosts(hosts)
}

func (i *Inventory) allNames() []string {
	names := i.roleGroups()
	for _, g := range i.groups {
		names = append(names, g.name)
	}
	for _, h := range i.Hosts {
		names = append(names, h.Name)
	}
	return names
}

func setOf(hosts []*Host) map[*Host]bool {
	set := make(map[*Host]bool, len(hosts))
	for _, h := range hosts {
		set[h] = true
	}
	return set
}

// Match returns the hosts that match a pattern. As in Ansible, they are ordered by term, and within a term by group
// order. A pattern is a list of terms separated by colons or commas: host and group names, all or *, globs, ~regex,
// group[0], group[0:2]. Plain terms are applied first, then each &term intersects the result, and then each !term
// removes hosts. A term that matches nothing is an error, unless it is a group that the roles use.
func (i *Inventory) Match(pattern string) ([]*Host, error) {
	list := splitTerms(pattern)
	if len(list) == 0 {
		return nil, fmt.Errorf("pattern %q names no host", pattern)
	}
	var chosen []*Host
	for _, term := range orderTerms(list) {
		hosts, err := i.matchTerm(strings.TrimLeft(term, "!&"))
		if err != nil {
			return nil, fmt.Errorf("pattern %q: %w", pattern, err)
		}
		chosen = applyTerm(chosen, term[0], hosts)
	}
	return chosen, nil
}

// applyTerm adds, intersects or removes a term's hosts, depending on its first character.
func applyTerm(chosen []*Host, begin byte, hosts []*Host) []*Host {
	if begin != '!' && begin != '&' {
		return dedupHosts(slices.Concat(chosen, hosts))
	}
	named := setOf(hosts)
	return slices.DeleteFunc(chosen, func(h *Host) bool { return named[h] == (begin == '!') })
}

// Limit is like Match, but for --limit, where @file expands to the lines of a file. A pattern that names no host or
// group may be the name of a cluster.
func (i *Inventory) Limit(pattern string) ([]*Host, error) {
	var all []string
	for _, term := range splitTerms(pattern) {
		path, ok := strings.CutPrefix(term, "@")
		if !ok {
			all = append(all, term)
			continue
		}
		text, err := inputfile.ReadText(path)
		if err != nil {
			return nil, fmt.Errorf("limit %q: %s: %w", pattern, path, err)
		}
		before := len(all)
		for line := range strings.Lines(string(inputfile.UnifyLineEnds(text))) {
			if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
				all = append(all, splitTerms(line)...)
			}
		}
		if len(all) == before {
			return nil, fmt.Errorf("limit %q: %s names no host", pattern, path)
		}
	}
	hosts, err := i.Match(strings.Join(all, ","))
	if err == nil {
		return hosts, nil
	}
	if members := i.listClusterHosts(pattern); len(members) > 0 {
		return members, nil
	}
	return nil, err
}

// listClusterHosts returns the hosts whose cluster.name is set to name.
func (i *Inventory) listClusterHosts(name string) []*Host {
	return slices.DeleteFunc(slices.Clone(i.Hosts), func(h *Host) bool {
		_, own := yamlnode.Get(h.Section("cluster"), "name")
		return own == nil || own.Value != name
	})
}

// splitTerms splits a pattern at commas and colons outside of brackets.
func splitTerms(pattern string) []string {
	var list []string
	depth, from := 0, 0
	for at, r := range pattern + "," {
		switch {
		case r == '[':
			depth++
		case r == ']' && depth > 0:
			depth--
		case (r == ',' || r == ':') && (depth == 0 || at == len(pattern)):
			if term := strings.TrimSpace(pattern[from:at]); term != "" {
				list = append(list, term)
			}
			from = at + 1
		}
	}
	return list
}

// orderTerms puts plain terms first, then &terms, then !terms. If there are no plain terms, it prepends "all".
func orderTerms(list []string) []string {
	rank := func(term string) int { return strings.IndexByte("&!", term[0]) }
	slices.SortStableFunc(list, func(a, b string) int { return rank(a) - rank(b) })
	if rank(list[0]) >= 0 {
		return append([]string{"all"}, list...)
	}
	return list
}
