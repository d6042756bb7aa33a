package inventory

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
)

// checkGroups reports groups whose names are nearly those of groups that the
// roles know, if they have hosts that the right group does not have: no role
// would touch these hosts.
func (i *Inventory) checkGroups(p *config.Problems) {
	for _, g := range i.groups {
		right, other := i.nearlyConventional(g.name), i.calledOtherwise(g.name)
		if right == "" && other == "" {
			continue
		}
		missed := i.missed(g, right+other)
		switch {
		case missed != nil && i.Groups[right] != nil:
			p.Add(g.pos, "", "no role uses the group %q (did you mean %q?): its host %s is not in %[2]s",
				g.name, right, missed.described())
			i.presume(g, right)
		case missed != nil && missed.Instance != nil:
			i.warnMisnamed(g, p)
		case missed != nil, other == "" && len(i.of(g)) == 0 && len(g.own) > 0:
			p.Warn(g.pos, "", "no role uses the group %q (did you mean %q?)", g.name, right+other)
		}
	}
}

// conventional returns the groups that the roles know, and those of roles to
// come: inventories have them already. An inventory may lack some of them; a
// pattern may still name them.
func (i *Inventory) conventional() []string {
	return append(slices.Sorted(maps.Keys(i.Groups)), "backup", "monitor")
}

// KnownGroups returns the groups that the roles know, sorted.
func (i *Inventory) KnownGroups() []string {
	return slices.Compact(slices.Sorted(slices.Values(i.conventional())))
}

// InKnownGroup reports whether a host is in one of them, or below one. Where no role has a
// group, every host is.
func (i *Inventory) InKnownGroup(h *Host) bool {
	return len(i.Groups) == 0 || slices.ContainsFunc(h.Groups, i.isConventional)
}

// isConventional reports whether conventional has a group, without making the list.
func (i *Inventory) isConventional(group string) bool {
	_, known := i.Groups[group]
	return known || group == "backup" || group == "monitor"
}

// Misnamed reports whether a group of a host has a name that was reported, since the roles
// have another one for it.
func (i *Inventory) Misnamed(h *Host) bool {
	return slices.ContainsFunc(h.Groups,
		func(group string) bool { return i.nearlyConventional(group)+i.calledOtherwise(group) != "" })
}

// nearlyConventional returns the group of the roles that a name was probably
// meant to be. It returns "" for a group of the roles, and for a name that is
// not near one.
func (i *Inventory) nearlyConventional(name string) string {
	if known := i.conventional(); !slices.Contains(known, name) {
		return near(name, known)
	}
	return ""
}

// calledOtherwise returns the group of the roles for which other programs have
// another name. Theirs may have hosts of other clusters.
func (i *Inventory) calledOtherwise(name string) string {
	for _, group := range slices.Sorted(maps.Keys(i.Groups)) {
		same := func(other string) bool { return plain(other) == plain(name) }
		if name != group && slices.ContainsFunc(i.Groups[group], same) {
			return group
		}
	}
	return ""
}

// presume has the hosts of a group with a typo in its name count as hosts of the
// right one, so that nothing is told that only follows from it.
func (i *Inventory) presume(g *group, right string) {
	for _, h := range i.of(g) {
		if !slices.Contains(h.Groups, right) {
			h.Groups = append(h.Groups, right)
		}
	}
}

// missed returns the first host of a group that is not in the right one, or
// nil.
func (i *Inventory) missed(g *group, right string) *Host {
	var there map[*Host]bool
	if other := i.byName[right]; other != nil {
		there = setOf(i.of(other))
	}
	for _, h := range i.of(g) {
		if !there[h] {
			return h
		}
	}
	return nil
}

// stray is a file of variables whose name is not that of a group or host.
type stray struct{ path, kind, name string }

// findStrays remembers the files whose names are not those of groups or hosts.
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

// readSpare reads the variables of a group or host that a cloud may have, if it was not asked.
func (l *loader) readSpare(dir varsDir, kind, name string) {
	if !l.inv.unlisted {
		return
	}
	for _, n := range l.varsFiles(dir, name, func() []*Host { return nil }) {
		l.inv.spare = append(l.inv.spare, layer{kind + "_vars of " + name, n})
	}
}

// WarnStrays warns of files of variables that belong to no group or host, and of
// hosts and groups with the same name, and of instances without a role.
func (i *Inventory) WarnStrays(p *config.Problems) {
	i.checkStrays(p, false)
	if slices.ContainsFunc(i.Hosts, i.InKnownGroup) { // otherwise the inventory is one for tasks
		i.warnRoleless(p)
	}
	for _, g := range i.groups {
		if i.dynamic {
			i.warnMisnamed(g, p)
		}
	}
	for _, h := range i.Hosts {
		if i.byName[h.Name] != nil {
			warnTwins(h, p)
		}
	}
}

// checkStrays is WarnStrays for a run. There, a file whose name is nearly that
// of a group of the roles is refused: its settings would be lost.
func (i *Inventory) checkStrays(p *config.Problems, refuse bool) {
	names := map[string][]string{
		"group": slices.AppendSeq(i.conventional(), maps.Keys(i.byName)), "host": slices.Collect(maps.Keys(i.hosts)),
	}
	for _, s := range i.strays {
		if slices.Contains(names[s.kind], s.name) {
			continue // a group that the roles know
		}
		tell := p.Warn
		if refuse && s.kind == "group" && i.Groups[i.nearlyConventional(s.name)] != nil {
			tell = p.Add
		} else if i.unlisted || i.dynamic && i.broken {
			continue // the cloud may have it
		}
		tell(config.Pos{File: s.path}, "", "no %s is called %q%s", s.kind, s.name, config.DidYouMean(s.name, names[s.kind]))
	}
}

// WarnUnread warns of variables in the working folder that are beside neither
// the inventory nor the playbook. Ansible does not read them either.
func (i *Inventory) WarnUnread(p *config.Problems) {
	if slices.ContainsFunc(i.folders, func(read string) bool { return sameFile(read, ".") }) {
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
	first, _ := os.Stat(a) // nil is no file's
	second, _ := os.Stat(b)
	return os.SameFile(first, second)
}
