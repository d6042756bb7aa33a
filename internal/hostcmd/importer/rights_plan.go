package importer

import (
	"maps"
	"slices"
	"strings"
)

// rightsComparison has what both sides have, and what they had. Its methods decide what to copy, and run no SQL.
type rightsComparison struct {
	*task
	source, local           rights // each with its own names
	sourceMajor, localMajor int
	databases               []string // those that are compared
	history                 rightsHistory
}

// rightsPlan is what the receiving side is to have, with that side's names.
type rightsPlan struct {
	renames         roleMap
	wanted, present rights // after the renames
	// sent is what the sending side has.
	sent rights
	// isIgnored reports whether a right of the receiving side is left as it is.
	isIgnored func(right) bool
	// leftOut is not copied, and needs no consent. impossible is refused.
	leftOut, impossible []string
}

// isOutside reports whether a right is about something that the two sides do not share.
func (c *rightsComparison) isOutside(r right) bool {
	switch {
	case r.Kind == kindLabel && IsVendorExtension(r.Name):
		return true
	case r.Class == classDatabase:
		return !slices.Contains(c.databases, r.Object) && !c.isOfEveryServer(r)
	case r.Class == classTablespace:
		owner := right{Kind: kindOwner, Class: r.Class, Object: r.Object}
		return !c.source.has(owner) || !c.local.has(owner) || r == owner && strings.HasPrefix(r.Object, "pg_")
	}
	return r.Role == "pg_monitor" && strings.HasPrefix(r.Group, "pg_") // initdb makes those
}

// isOfEveryServer reports whether a right is a privilege on a database that the new cluster has without an import.
func (c *rightsComparison) isOfEveryServer(r right) bool {
	return r.Kind == kindPrivilege && (r.Object == "postgres" || r.Object == "template1") && !c.IsReverse &&
		c.source.has(right{Kind: kindOwner, Class: classDatabase, Object: r.Object}) &&
		!slices.ContainsFunc(c.links, func(l *link) bool { return l.database == r.Object })
}

// isOfDatabasePostgres reports whether a right would apply to the sessions of Patroni and pgrun.
func (r right) isOfDatabasePostgres() bool {
	return r.Class == classDatabase && r.Object == "postgres" && r.Role == "" && r.Kind != kindPrivilege
}

// isUnmanaged reports whether the import leaves a right of the new cluster alone. A reserved role only has to exist,
// since a dump can name it.
func (c *rightsComparison) isUnmanaged(r right) bool {
	return c.isOutside(r) || r.isOfDatabasePostgres() || c.isReserved(r.Role) && r.Kind != kindRole
}

// isForLogin reports whether a right matters only to a role that logs in.
func (r right) isForLogin() bool {
	return slices.Contains([]rightKind{kindPassword, kindSetting, kindExpiry, kindLimit}, r.Kind) ||
		r.Kind == kindFlag && (r.Name == "LOGIN" || r.Name == "REPLICATION")
}

// translateSource returns the rights that give each role of the source the same access to the new cluster.
func (c *rightsComparison) translateSource() (sent rights, leftOut []string) {
	roles := c.source.listRoles()
	names, vendors := c.mapRoles(roles), c.listVendorRoles(listRoleNames(roles))
	sent = c.source.without(func(r right) bool {
		isVendors := slices.Contains(vendors, r.Role)
		if names[r.Group] == clusterSuperuser && !isVendors {
			leftOut = append(leftOut, r.String())
		}
		return c.isOutside(r) || names[r.Role] == clusterSuperuser || names[r.Group] == clusterSuperuser ||
			isVendors && r.isForLogin()
	}).rename(names)
	for r, value := range maps.Clone(sent) {
		if r.isOfDatabasePostgres() && r.Kind == kindSetting {
			sent.spreadSetting(r)
		} else if c.isUnmanaged(r) && r.isMissedIfLeftOut() && c.local[r] != value {
			leftOut = append(leftOut, r.String())
		}
	}
	sent = sent.without(c.isUnmanaged)
	if c.needsAdminOptions() {
		sent.addAdminOptions(func(name string) bool { return c.isReserved(name) || slices.Contains(vendors, name) })
	}
	return sent, leftOut
}

func (r right) isMissedIfLeftOut() bool {
	return r.isOfDatabasePostgres() || r.Role == clusterSuperuser && r.Kind == kindSetting
}

func (c *rightsComparison) needsAdminOptions() bool { return c.sourceMajor < 16 && c.localMajor >= 16 }

// spreadSetting gives a database's setting to each role that would get it at login.
func (all rights) spreadSetting(r right) {
	for _, user := range listRoleNames(all.listRoles()) {
		own := settingRight(user, r.Object, r.Name)
		if all.has(flagRight(user, "LOGIN")) && !all.has(own) && !all.has(settingRight(user, "", r.Name)) {
			all[own] = all[r]
		}
	}
}

// addAdminOptions keeps what CREATEROLE allowed before version 16: to manage any role that is no superuser. That now
// takes a membership, and those must form no cycle. So the managers and their own members get no new manager.
func (all rights) addAdminOptions(isExcluded func(string) bool) {
	ordinary := listRoleNames(filter(all.listRoles(), func(r role) bool { return !r.IsSuperuser && !isExcluded(r.Name) }))
	managers := filter(ordinary, func(name string) bool { return all.has(flagRight(name, "CREATEROLE")) })
	members := map[string][]string{}
	for r := range all {
		if r.Kind == kindMembership {
			members[r.Group] = append(members[r.Group], r.Role)
		}
	}
	reachesManager := map[string]bool{}
	for queue := slices.Clone(managers); len(queue) > 0; queue = queue[1:] {
		if !reachesManager[queue[0]] {
			reachesManager[queue[0]], queue = true, append(queue, members[queue[0]]...)
		}
	}
	for _, manager := range managers {
		for _, name := range ordinary {
			r := right{Kind: kindMembership, Role: manager, Group: name}
			if (all.has(r) || !reachesManager[name]) && !strings.HasPrefix(all[r], "ADMIN") {
				all[r] = strings.TrimSpace("ADMIN " + all[r])
			}
		}
	}
}

// planForward makes the new cluster like the source, but for what only its inventory adds.
func (c *rightsComparison) planForward() rightsPlan {
	p := rightsPlan{isIgnored: c.isUnmanaged}
	p.sent, p.leftOut = c.translateSource()
	p.renames = findRenames(c.history.Seen, p.sent, c.local)
	maps.DeleteFunc(p.renames, func(old, name string) bool { return c.isReserved(old) || c.isReserved(name) })
	p.present = c.local.without(c.isUnmanaged).rename(p.renames)
	p.wanted = p.sent.without(func(r right) bool { return r.Kind == kindPassword })
	declared := c.Inventory.listRights()
	for r, value := range p.present {
		if !p.sent.has(r) && c.isLocalAddition(r, p.sent, declared) {
			p.wanted[r] = value
		}
	}
	for _, user := range p.sent.listRoles() {
		r := right{Kind: kindPassword, Role: user.Name}
		if c.keepsPassword(r, p.sent[r], p.present[r]) {
			p.wanted.take(r, p.present)
		} else {
			p.wanted.take(r, p.sent)
		}
	}
	return p
}

// isLocalAddition reports whether a right stays although the source lacks it. What the source has once had, it has
// revoked. A role of unknown origin loses its access, and is not dropped.
func (c *rightsComparison) isLocalAddition(r right, sent, declared rights) bool {
	owner := roleRight(r.Role)
	switch {
	case c.isReserved(r.Role):
		return true
	case c.history.Seen.has(r):
		return false
	case r.Role == "" || sent.has(owner):
		return declared.has(r) && r.Kind != kindFlag || c.Inventory.isDefaultLimit(r)
	case c.history.Seen.has(owner):
		return false
	case r.Kind == kindPrivilege && r.Class == classDatabase: // the import has created that ACL
		return declared.has(r)
	}
	return declared.has(owner) || !slices.Contains([]rightKind{kindFlag, kindMembership, kindPrivilege}, r.Kind)
}

func isSCRAM(verifier string) bool { return strings.HasPrefix(verifier, "SCRAM") }

// keepsPassword reports whether a password stays as the inventory or the operator has set it in the new cluster.
func (c *rightsComparison) keepsPassword(r right, sent, present string) bool {
	if sent == "" {
		return !c.history.Seen.has(r)
	}
	return sent == hiddenPassword || present != "" && slices.Contains(c.HasPassword, r.Role) ||
		isSCRAM(present) && !isSCRAM(sent)
}

// planReverse repeats on the source what has changed in the new cluster since the switchover. All else stays, since
// the source has more than was copied, and may have changed too.
func (c *rightsComparison) planReverse() rightsPlan {
	names := c.mapRoles(c.source.listRoles()).invert()
	isForeign := func(r right) bool { return c.isUnmanaged(r) || c.isReserved(r.Role) }
	// The import's role could lock itself out.
	p := rightsPlan{isIgnored: func(r right) bool { return c.isOutside(r) || r.Role == c.Source.User }}
	p.sent = c.local.without(isForeign).rename(names)
	before := c.history.Switched.without(isForeign).rename(names)
	p.present = c.source.without(p.isIgnored)
	if !c.isSourceShared() {
		p.renames = findRenames(before, p.sent, p.present)
	}
	p.present, before = p.present.rename(p.renames), before.rename(p.renames)
	p.wanted = maps.Clone(p.present)
	for _, change := range diffRights(p.sent.digestPasswords(), before) {
		r := change.right
		if c.isAdminImplied(r, p.sent) {
			delete(p.sent, r)
		}
		switch reason := c.explainImpossible(r, p.sent); {
		case p.sent.isEqualAt(r, p.present) && !p.isIgnored(r), !change.exists && c.Inventory.isDefaultLimit(r):
		case p.isIgnored(r), c.staysInCluster(change, before, p.present):
			p.leftOut = append(p.leftOut, r.String())
		case reason != "":
			p.impossible = append(p.impossible, change.String()+" ("+reason+")")
		default:
			p.wanted.take(r, p.sent)
		}
	}
	return p
}

func (all rights) isEqualAt(r right, other rights) bool {
	return all.has(r) == other.has(r) && (all[r] == other[r] || r.Kind == kindRole)
}

// isAdminImplied reports whether a membership says only what CREATEROLE says on the source.
func (c *rightsComparison) isAdminImplied(r right, sent rights) bool {
	return c.sourceMajor < 16 && r.Kind == kindMembership && sent[r] == "ADMIN" &&
		sent.has(flagRight(r.Role, "CREATEROLE"))
}

// staysInCluster reports whether a change is about a role that only the new cluster had at the switchover, or replaces
// a password that could not be copied.
func (c *rightsComparison) staysInCluster(change rightChange, before, present rights) bool {
	isLocal := func(name string) bool {
		return before.has(roleRight(name)) && !present.has(roleRight(name)) && name != c.Source.User
	}
	return isLocal(change.Role) || isLocal(change.Group) ||
		change.Kind == kindPassword && (c.isReserved(change.Role) || !change.exists && present.has(change.right))
}

// isSourceShared reports whether the source's roles also serve databases that were not imported.
func (c *rightsComparison) isSourceShared() bool {
	return slices.ContainsFunc(c.LeftOut, func(name string) bool { return name != "postgres" && !IsVendorDatabase(name) })
}

// explainImpossible says why a rollback must not try a change, or returns "".
func (c *rightsComparison) explainImpossible(r right, sent rights) string {
	if r.Class != classDatabase && c.isSourceShared() {
		return "it would also apply to the databases that were not imported"
	}
	if r.Kind == kindMembership && sent.has(r) && c.sourceMajor < 16 && (!strings.Contains(sent[r], "SET") ||
		strings.Contains(sent[r], "INHERIT") == sent.has(flagRight(r.Role, "NOINHERIT"))) {
		return "its options need PostgreSQL 16"
	}
	return ""
}
