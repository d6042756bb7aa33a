package inventory

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/config"
)

var subscript = regexp.MustCompile(`^(.+)\[(?:(-?\d+)|(\d+)[:-](\d*))\]$`)

// term returns the hosts of one term.
func (i *Inventory) term(term string) ([]*Host, error) {
	if h := i.Host(term); h != nil {
		return []*Host{h}, nil
	}
	parts := subscript.FindStringSubmatch(term)
	if parts == nil || strings.HasPrefix(term, "~") {
		return i.named(term)
	}
	hosts, err := i.named(parts[1])
	if err != nil || len(hosts) == 0 {
		return nil, err
	}
	from, to, err := bounds(parts, len(hosts))
	if err != nil || from < 0 || from >= len(hosts) {
		return nil, fmt.Errorf("%q: %s has %d hosts, counted from 0", term, parts[1], len(hosts))
	}
	return hosts[from : min(to, len(hosts)-1)+1], nil
}

// bounds reads [2], [-1], [0:2] and [1:], whose last host counts too.
func bounds(parts []string, size int) (from, to int, err error) {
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

// named returns the hosts of the groups that a name, glob or regular expression
// matches. One that can match several names matches hosts too.
func (i *Inventory) named(expression string) ([]*Host, error) {
	matches, err := matcher(expression)
	if err != nil {
		return nil, err
	}
	var hosts []*Host
	group := false
	for _, g := range i.groups {
		if matches(g.name) {
			group = true
			hosts = append(hosts, i.of(g)...)
		}
	}
	if !group || strings.ContainsAny(expression, "~.?*[") {
		for _, h := range i.Hosts {
			if matches(h.Name) {
				hosts = append(hosts, h)
			}
		}
	}
	hosts = distinct(hosts)
	if !group && len(hosts) == 0 && !i.mayLack(expression) {
		return nil, fmt.Errorf("no host or group is called %q%s", expression, i.instead(expression))
	}
	return hosts, nil
}

// mayLack reports whether it is no mistake that nothing has a name: the roles know it, or a failed cloud may.
func (i *Inventory) mayLack(name string) bool {
	return i.dynamic && i.broken || slices.Contains(i.conventional(), name)
}

// matcher takes a name, a glob, or ~ and a regular expression, which like
// Ansible's need not reach to the end of the name.
func matcher(expression string) (func(string) bool, error) {
	regex, ok := strings.CutPrefix(expression, "~")
	if !ok {
		return func(name string) bool { return config.Glob(expression, name) }, nil
	}
	compiled, err := regexp.Compile("^(?:" + regex + ")")
	if err != nil {
		return nil, fmt.Errorf("%q is not a regular expression: %w", regex, err)
	}
	return compiled.MatchString, nil
}

// instead suggests what a pattern that matches nothing was meant to be.
func (i *Inventory) instead(expression string) string {
	if near := config.Suggest(expression, i.names()); near != "" {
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

// distinct removes hosts that occur again.
func distinct(hosts []*Host) []*Host {
	seen := make(map[*Host]bool, len(hosts))
	return slices.DeleteFunc(hosts, func(h *Host) bool {
		again := seen[h]
		seen[h] = true
		return again
	})
}

// of returns the hosts of a group and of the groups below it, the nearest
// first. group[0] counts in this order.
func (i *Inventory) of(g *group) []*Host {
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
	return distinct(hosts)
}

func (i *Inventory) names() []string {
	names := i.conventional()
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

// Match returns the hosts of a pattern, in the order of its terms and within each in that of
// the group, as Ansible does. A pattern is a list of terms, separated by colons or commas: names of hosts and groups,
// all or *, globs, ~regex, group[0], group[0:2]. All plain terms are taken
// first; then only the hosts that an &term has too; then those of a !term are
// removed. A term that names nothing is an error, unless it is a group that the
// roles know.
func (i *Inventory) Match(pattern string) ([]*Host, error) {
	list := terms(pattern)
	if len(list) == 0 {
		return nil, fmt.Errorf("pattern %q names no host", pattern)
	}
	var chosen []*Host
	for _, term := range ordered(list) {
		hosts, err := i.term(strings.TrimLeft(term, "!&"))
		if err != nil {
			return nil, fmt.Errorf("pattern %q: %w", pattern, err)
		}
		chosen = choose(chosen, term[0], hosts)
	}
	return chosen, nil
}

// choose applies the hosts of a term, whose first character says how.
func choose(chosen []*Host, begin byte, hosts []*Host) []*Host {
	if begin != '!' && begin != '&' {
		return distinct(slices.Concat(chosen, hosts))
	}
	named := setOf(hosts)
	return slices.DeleteFunc(chosen, func(h *Host) bool { return named[h] == (begin == '!') })
}

// Limit is Match for --limit, where @file stands for the lines of a file.
func (i *Inventory) Limit(pattern string) ([]*Host, error) {
	var all []string
	for _, term := range terms(pattern) {
		path, ok := strings.CutPrefix(term, "@")
		if !ok {
			all = append(all, term)
			continue
		}
		text, err := config.ReadFile(path)
		if err != nil {
			return nil, fmt.Errorf("limit %q: %s: %w", pattern, path, err)
		}
		before := len(all)
		for line := range strings.Lines(string(text)) {
			if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
				all = append(all, terms(line)...)
			}
		}
		if len(all) == before {
			return nil, fmt.Errorf("limit %q: %s names no host", pattern, path)
		}
	}
	return i.Match(strings.Join(all, ","))
}

// terms splits a pattern at commas and colons outside of brackets.
func terms(pattern string) []string {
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

// ordered puts plain terms first, then &, then !. If there are no plain terms,
// all hosts are taken first.
func ordered(list []string) []string {
	rank := func(term string) int { return strings.IndexByte("&!", term[0]) }
	slices.SortStableFunc(list, func(a, b string) int { return rank(a) - rank(b) })
	if rank(list[0]) >= 0 {
		return append([]string{"all"}, list...)
	}
	return list
}
