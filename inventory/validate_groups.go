package inventory

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/spelling"
)

// checkGroups reports group names that look like mistakes for a group that the roles use, such as "postgre" for
// "postgres". No role would configure a host that is only in the misnamed group.
func (i *Inventory) checkGroups(p *config.Problems) {
	for _, g := range i.groups {
		right, other := i.nearestRoleGroup(g.name), i.roleGroupForAlias(g.name)
		if right == "" && other == "" {
			continue
		}
		missed := i.firstMissingHost(g, right+other)
		switch {
		case missed != nil && i.Groups[right] != nil:
			p.Add(g.pos, "", "no role uses the group %q (did you mean %q?): its host %s is not in %[2]s",
				g.name, right, missed.displayName())
			i.assumeGroup(g, right)
		case missed != nil && missed.Instance != nil:
			i.warnMisnamed(g, p)
		case missed != nil, other == "" && len(i.hostsOf(g)) == 0 && len(g.own) > 0:
			p.Warn(g.pos, "", "no role uses the group %q (did you mean %q?)", g.name, right+other)
		}
	}
}

// roleGroups returns the groups that the roles use, and always includes "backup" and "monitor". A host pattern may name
// any of these groups, even one that the inventory does not define.
func (i *Inventory) roleGroups() []string {
	return append(slices.Sorted(maps.Keys(i.Groups)), "backup", "monitor")
}

// KnownGroups returns the groups that the roles know, sorted.
func (i *Inventory) KnownGroups() []string {
	return slices.Compact(slices.Sorted(slices.Values(i.roleGroups())))
}

// InKnownGroup reports whether a host is in one of the KnownGroups, directly or through a child group. If no role has a
// group, it is true for every host.
func (i *Inventory) InKnownGroup(h *Host) bool {
	return len(i.Groups) == 0 || slices.ContainsFunc(h.Groups, i.isRoleGroup)
}

// isRoleGroup reports whether a group is in roleGroups, without building the list.
func (i *Inventory) isRoleGroup(group string) bool {
	_, known := i.Groups[group]
	return known || group == "backup" || group == "monitor"
}

// Misnamed reports whether a host is in a group whose name is a typo or an alias of a group that the roles use.
func (i *Inventory) Misnamed(h *Host) bool {
	return slices.ContainsFunc(h.Groups,
		func(group string) bool { return i.nearestRoleGroup(group)+i.roleGroupForAlias(group) != "" })
}

// nearestRoleGroup corrects a mistyped group name to the closest group that the roles use. It returns "" if the name is
// already correct, or if no group is close.
func (i *Inventory) nearestRoleGroup(name string) string {
	if known := i.roleGroups(); !slices.Contains(known, name) {
		return findTypoTarget(name, known)
	}
	return ""
}

// roleGroupForAlias translates a group name used by another tool to pgrun's name for that group, or returns "". The
// other tool's group may also contain hosts of other clusters.
func (i *Inventory) roleGroupForAlias(name string) string {
	for _, group := range slices.Sorted(maps.Keys(i.Groups)) {
		same := func(other string) bool { return normalizeName(other) == normalizeName(name) }
		if name != group && slices.ContainsFunc(i.Groups[group], same) {
			return group
		}
	}
	return ""
}

// assumeGroup treats the hosts of a mistyped group as members of the correct one, to avoid follow-up errors.
func (i *Inventory) assumeGroup(g *group, right string) {
	for _, h := range i.hostsOf(g) {
		h.Groups = lists.AppendNew(h.Groups, right)
	}
}

// firstMissingHost returns the first host of g that is missing from the group with the given name, or nil.
func (i *Inventory) firstMissingHost(g *group, right string) *Host {
	var there map[*Host]bool
	if other := i.byName[right]; other != nil {
		there = setOf(i.hostsOf(other))
	}
	found, _ := lists.Find(i.hostsOf(g), func(h *Host) bool { return !there[h] })
	return found
}

// stray is a variable file whose name matches no group or host.
type stray struct{ path, kind, name string }

// findStrays records the group_vars or host_vars files whose names match no group or host.
func (l *loader) findStrays(dir varsDir, kind string, known func(name string) bool) {
	for _, file := range dir.names {
		name := file
		for _, end := range []string{".yml", ".yaml", ".json"} {
			name = strings.TrimSuffix(name, end)
		}
		if !strings.HasPrefix(name, ".") && !strings.HasSuffix(name, "~") && !known(name) {
			l.inv.strays = append(l.inv.strays, stray{filepath.Join(dir.path, file), kind, name})
			l.readSpare(dir, kind, name)
		}
	}
}

// readSpare reads the variable files of a group or host that may exist only in the cloud. It does nothing if the cloud
// was queried.
func (l *loader) readSpare(dir varsDir, kind, name string) {
	if !l.inv.unlisted {
		return
	}
	for _, n := range l.varsFiles(dir, name, func() []*Host { return nil }) {
		l.inv.spare = append(l.inv.spare, layer{kind + "_vars of " + name, n})
	}
}

// WarnStrays warns about three things: a variable file that matches no group or host, a host that has the same name as
// a group, and an instance that no role configures.
func (i *Inventory) WarnStrays(p *config.Problems) {
	i.checkStrays(p, false)
	if slices.ContainsFunc(i.Hosts, i.InKnownGroup) { // otherwise the inventory is only used for tasks
		i.warnRoleless(p)
	}
	for _, g := range i.groups {
		if i.dynamic {
			i.warnMisnamed(g, p)
		}
	}
	for _, h := range i.Hosts {
		if i.byName[h.Name] != nil {
			warnNameClash(h, p)
		}
	}
}

// checkStrays reports variable files that match no group or host; their settings would be ignored. If refuse is true, a
// file is an error when its name looks like a typo of a group that the roles use.
func (i *Inventory) checkStrays(p *config.Problems, refuse bool) {
	names := map[string][]string{
		"group": slices.AppendSeq(i.roleGroups(), maps.Keys(i.byName)), "host": slices.Collect(maps.Keys(i.hosts)),
	}
	for _, s := range i.strays {
		if slices.Contains(names[s.kind], s.name) {
			continue // a group that the roles know
		}
		report := p.Warn
		if refuse && s.kind == "group" && i.Groups[i.nearestRoleGroup(s.name)] != nil {
			report = p.Add
		} else if i.unlisted || i.dynamic && i.broken {
			continue // the group or host may exist in the cloud
		}
		report(config.Pos{File: s.path}, "", "no %s is called %q%s", s.kind, s.name,
			spelling.DidYouMean(s.name, names[s.kind]))
	}
}

// WarnUnread warns about group_vars and host_vars in the working directory that are not read. Like Ansible, pgrun reads
// them only beside the inventory or the playbook.
func (i *Inventory) WarnUnread(p *config.Problems) {
	if slices.ContainsFunc(i.varsRoots, func(read string) bool { return sameFile(read, ".") }) {
		return
	}
	for _, name := range []string{"group_vars", "host_vars"} {
		if info, err := os.Stat(name); err == nil && info.IsDir() {
			p.Warn(config.Pos{File: name}, "", "is not read: move it beside the inventory or the playbook")
		}
	}
}

func sameFile(a, b string) bool {
	if filepath.Clean(a) == filepath.Clean(b) {
		return true
	}
	first, _ := os.Stat(a) // SameFile is false for nil
	second, _ := os.Stat(b)
	return os.SameFile(first, second)
}
