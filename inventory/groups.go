package inventory

import (
	"maps"
	"slices"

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
			p.Warn(g.pos, "", "no role uses the group %q of %s (did you mean %q?)", g.name, missed.described(), right+other)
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
	return slices.ContainsFunc(h.Groups, func(group string) bool { return i.nearlyConventional(group)+i.calledOtherwise(group) != "" })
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
		if name != group && slices.ContainsFunc(i.Groups[group], func(other string) bool { return plain(other) == plain(name) }) {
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
	there := map[*Host]bool{}
	if other := i.byName[right]; other != nil {
		for _, h := range i.of(other) {
			there[h] = true
		}
	}
	for _, h := range i.of(g) {
		if !there[h] {
			return h
		}
	}
	return nil
}
