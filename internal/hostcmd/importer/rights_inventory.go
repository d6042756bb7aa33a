package importer

import (
	"slices"
	"strconv"
	"strings"
)

// Inventory is what site.yml makes of the new cluster's rights.
type Inventory struct {
	Roles     []InventoryRole
	Databases []InventoryDatabase
	// TablespaceOwners are by tablespace.
	TablespaceOwners map[string]string
	// ServiceRoles are the roles that services have claimed.
	ServiceRoles []string
	// IsHardened is set if a role without a connection limit gets a default one.
	IsHardened bool
}

// InventoryRole is an entry of postgres.roles.
type InventoryRole struct {
	Name            string
	IsAbsent        bool
	Attributes      []string // such as LOGIN
	ConnectionLimit int
	ValidUntil      string // as PostgreSQL prints it in UTC
	MemberOf        []string
	IsMemberOfExact bool
	// Settings are by database, where "" is all.
	Settings map[string]InventorySettings
}

// InventorySettings are values by name. site.yml resets all others, unless the map is nil.
type InventorySettings map[string]string

// InventoryDatabase is an entry of postgres.databases.
type InventoryDatabase struct {
	Name, Owner string
	Settings    InventorySettings
	Grants      []InventoryGrant
}

// InventoryGrant is a privilege on a database.
type InventoryGrant struct {
	Role      string // "" is PUBLIC
	Privilege string // such as CONNECT
	IsAbsent  bool
}

func (i Inventory) isDefaultLimit(r right) bool {
	return i.IsHardened && r.Kind == kindLimit && slices.ContainsFunc(i.Roles, func(entry InventoryRole) bool {
		return entry.Name == r.Role && entry.ConnectionLimit == 0
	})
}

func (i Inventory) listRights() rights { return i.applyTo(nil) }

// applyTo returns the rights after a run of site.yml. It leaves passwords as they are.
func (i Inventory) applyTo(before rights) rights {
	roles, databases := map[string]InventoryRole{}, map[string]InventoryDatabase{}
	for _, entry := range i.Roles {
		roles[entry.Name] = entry
	}
	for _, entry := range i.Databases {
		databases[entry.Name] = entry
	}
	after := before.without(func(r right) bool {
		if entry, isListed := roles[r.Role]; isListed {
			return entry.resets(r) && !i.isDefaultLimit(r)
		}
		return r.Kind == kindSetting && r.Role == "" && databases[r.Object].Settings != nil
	})
	for _, entry := range i.Roles {
		if !entry.IsAbsent {
			entry.addTo(after)
		}
	}
	for _, entry := range i.Databases {
		entry.addTo(after)
	}
	for name, owner := range i.TablespaceOwners {
		after[right{Kind: kindOwner, Class: classTablespace, Object: name}] = owner
	}
	return after
}

// resets reports whether the role keeps a right only if the entry has it.
func (entry InventoryRole) resets(r right) bool {
	switch r.Kind {
	case kindRole:
		return entry.IsAbsent
	case kindFlag:
		return r.Name != "NOINHERIT"
	case kindMembership:
		return entry.IsMemberOfExact && !slices.Contains(entry.MemberOf, r.Group)
	case kindSetting:
		return entry.Settings[r.Object] != nil
	case kindExpiry:
		return entry.ValidUntil != ""
	}
	return r.Kind == kindLimit
}

func (entry InventoryRole) addTo(all rights) {
	all[roleRight(entry.Name)] = ""
	for _, flag := range entry.Attributes {
		all[flagRight(entry.Name, flag)] = ""
	}
	if entry.ConnectionLimit > 0 {
		all[right{Kind: kindLimit, Role: entry.Name}] = strconv.Itoa(entry.ConnectionLimit)
	}
	if entry.ValidUntil != "" && entry.ValidUntil != "infinity" {
		all[right{Kind: kindExpiry, Role: entry.Name}] = entry.ValidUntil
	}
	for _, group := range entry.MemberOf {
		r := right{Kind: kindMembership, Role: entry.Name, Group: group}
		if !all.has(r) || !all.has(flagRight(entry.Name, "NOINHERIT")) && !strings.HasSuffix(all[r], "INHERIT SET") {
			all[r] = "INHERIT SET"
		}
	}
	for database, settings := range entry.Settings {
		settings.addTo(all, entry.Name, database)
	}
}

func (entry InventoryDatabase) addTo(all rights) {
	if entry.Owner != "" {
		all[right{Kind: kindOwner, Class: classDatabase, Object: entry.Name}] = entry.Owner
	}
	entry.Settings.addTo(all, "", entry.Name)
	for _, g := range entry.Grants {
		if r := databasePrivilege(g.Role, entry.Name, g.Privilege); g.IsAbsent {
			delete(all, r)
		} else if !all.has(r) {
			all[r] = ""
		}
	}
}

func (settings InventorySettings) addTo(all rights, role, database string) {
	for name, value := range settings {
		r := settingRight(role, database, name)
		all[r] = formatSettingValue(r.Name, value)
	}
}

// widens reports whether a change lets a role do more. A role can change its settings anyway.
func (c rightChange) widens() bool {
	switch c.Kind {
	case kindSetting:
		return false
	case kindExpiry, kindLimit:
		return c.exists
	}
	return !c.isRemoved
}

// compareInventory returns what the inventory adds to the source's rights, and the changes by which it would undo some.
// What lets a role of the source do more is only in widened.
func (c *rightsComparison) compareInventory(plan rightsPlan) (additions, conflicts []string, widened facts) {
	declared, widened := c.Inventory.listRights(), facts{}
	extra := plan.wanted.without(plan.sent.has)
	for _, change := range diffRights(c.Inventory.applyTo(plan.wanted).without(c.isUnmanaged), plan.wanted) {
		switch {
		case extra.has(change.right) || !change.exists && c.isLocalAddition(change.right, plan.sent, declared):
			extra[change.right] = ""
		case change.Kind == kindOwner:
			widened[change.right.String()] = change.value + ", not " + plan.wanted[change.right]
		case change.widens():
			widened[change.right.String()] = ""
		default:
			conflicts = append(conflicts, change.String())
		}
	}
	for _, name := range c.HasPassword {
		if r := (right{Kind: kindPassword, Role: name}); c.history.Seen.has(r) && !plan.sent.has(r) {
			widened[r.String()] = ""
		}
	}
	additions = c.sortAdditions(extra, plan.sent, widened)
	return additions, conflicts, widened
}

// sortAdditions returns the rights that only the new cluster has. It adds those of the source's roles to widened.
func (c *rightsComparison) sortAdditions(extra, sent rights, widened facts) (additions []string) {
	declared := c.Inventory.listRights()
	for r := range extra {
		isGrant := r.Kind == kindMembership || r.Kind == kindPrivilege
		switch {
		case isGrant && declared.has(r) && (r.Role == "" || sent.has(roleRight(r.Role))):
			widened[r.String()] = ""
		case r.Kind != kindFlag && (declared.has(r) || c.isReserved(r.Role) && r.Role != clusterSuperuser &&
			r.Kind != kindRole):
			additions = append(additions, r.String())
		}
	}
	return additions
}
