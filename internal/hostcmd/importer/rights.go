package importer

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules/quote"
)

// rightKind is stored in pgrun_import.facts.
type rightKind string

const (
	kindRole       rightKind = "role"       // Role exists; the value is its OID
	kindFlag       rightKind = "flag"       // Role has the attribute Name, which is not the default
	kindExpiry     rightKind = "expiry"     // VALID UNTIL of Role
	kindPassword   rightKind = "password"   // of Role
	kindComment    rightKind = "comment"    // on Role
	kindLimit      rightKind = "limit"      // CONNECTION LIMIT of Role or Object
	kindLabel      rightKind = "label"      // of the provider Name, on Role or Object
	kindMembership rightKind = "membership" // of Role in Group; the value has the options that are true
	kindOwner      rightKind = "owner"      // of Object
	kindPrivilege  rightKind = "privilege"  // Name on Object, for Role or PUBLIC; the value may be withGrantOption
	kindSetting    rightKind = "setting"    // Name, for Role or all, in Object or everywhere; the value is SQL
)

const (
	classDatabase   = "DATABASE"
	classTablespace = "TABLESPACE"
	classParameter  = "PARAMETER"

	withGrantOption = " WITH GRANT OPTION"
	hiddenPassword  = "hidden" // the value where pg_authid cannot be read
)

// right is one thing that the shared catalogs say about access. No name is quoted.
type right struct {
	Kind                             rightKind
	Role, Group, Class, Object, Name string `json:",omitempty"`
}

func roleRight(name string) right { return right{Kind: kindRole, Role: name} }

func flagRight(role, flag string) right { return right{Kind: kindFlag, Role: role, Name: flag} }

func settingRight(role, database, name string) right {
	r := right{Kind: kindSetting, Role: role, Object: database, Name: strings.ToLower(name)}
	if database != "" {
		r.Class = classDatabase
	}
	return r
}

func databasePrivilege(role, database, name string) right {
	return right{Kind: kindPrivilege, Role: role, Class: classDatabase, Object: database, Name: name}
}

// String has no value, since that may be a secret.
func (r right) String() string {
	object := strings.ToLower(r.Class) + " " + r.Object
	switch r.Kind {
	case kindRole:
		return "role " + r.Role
	case kindMembership:
		return "membership of " + r.Role + " in " + r.Group
	case kindPrivilege:
		return r.Name + " on " + object + " for " + cmp.Or(r.Role, "PUBLIC")
	case kindSetting:
		if r.Object == "" {
			return "setting " + r.Name + " of " + cmp.Or(r.Role, "all roles")
		}
		return "setting " + r.Name + " of " + cmp.Or(r.Role, "all roles") + " in " + object
	}
	words := map[rightKind]string{kindFlag: r.Name, kindExpiry: "VALID UNTIL", kindLimit: "CONNECTION LIMIT",
		kindLabel: "security label " + r.Name}
	return cmp.Or(words[r.Kind], string(r.Kind)) + " of " + cmp.Or(r.Role, object)
}

// rights are those of one server, with their values.
type rights map[right]string

func (all rights) has(r right) bool {
	_, has := all[r]
	return has
}

// take makes one right as it is in other.
func (all rights) take(r right, other rights) {
	if delete(all, r); other.has(r) {
		all[r] = other[r]
	}
}

func (all rights) without(isDropped func(right) bool) rights {
	rest := rights{}
	for r, value := range all {
		if !isDropped(r) {
			rest[r] = value
		}
	}
	return rest
}

func (all rights) listRoles() (roles []role) {
	for r := range all {
		if r.Kind == kindRole {
			roles = append(roles, role{Name: r.Role, IsSuperuser: all.has(flagRight(r.Role, "SUPERUSER"))})
		}
	}
	slices.SortFunc(roles, func(a, b role) int { return cmp.Compare(a.Name, b.Name) })
	return roles
}

func (all rights) rename(names roleMap) rights {
	renamed := rights{}
	for r, value := range all {
		switch {
		case r.Kind == kindOwner:
			value = names.apply(value)
		case r.Kind == kindSetting && (r.Name == "role" || r.Name == "session_authorization"):
			value = quote.StandardLiteral(names.apply(stripQuotes(value, "'")))
		case r.Kind == kindPassword && names[r.Role] != "" && strings.HasPrefix(value, "md5"):
			continue // the name is its salt
		}
		r.Role, r.Group = names.apply(r.Role), names.apply(r.Group)
		renamed[r] = value
	}
	return renamed
}

// rightChange gives a right a value, or removes it.
type rightChange struct {
	right
	value             string
	isRemoved, exists bool
}

func (c rightChange) String() string {
	switch {
	case c.isRemoved:
		return "remove " + c.right.String()
	case c.exists:
		return "change " + c.right.String()
	}
	return "add " + c.right.String()
}

// rank orders changes. Removals come before additions, since memberships must never form a cycle.
func (c rightChange) rank() int {
	switch {
	case c.Kind == kindRole && c.isRemoved:
		return 5
	case c.Kind == kindRole:
		return 0
	case c.Kind == kindFlag, c.Kind == kindOwner:
		return 1
	case c.isRemoved:
		return 2
	case c.Kind == kindMembership:
		return 3
	}
	return 4
}

// diffRights returns the changes that turn present into wanted, in an order that can be run.
func diffRights(wanted, present rights) (changes []rightChange) {
	for r, value := range wanted {
		if old, exists := present[r]; !exists || old != value && r.Kind != kindRole {
			changes = append(changes, rightChange{right: r, value: value, exists: exists})
		}
	}
	for r, value := range present {
		// No statement sets an expiry back to NULL.
		if !wanted.has(r) && (r.Kind != kindExpiry || value != "infinity") {
			changes = append(changes, rightChange{right: r, isRemoved: true, exists: true})
		}
	}
	slices.SortFunc(changes, func(a, b rightChange) int {
		return cmp.Or(a.rank()-b.rank(), cmp.Compare(a.Role, b.Role), cmp.Compare(a.Kind, b.Kind),
			cmp.Compare(a.Group, b.Group), cmp.Compare(a.Object, b.Object), cmp.Compare(a.Name, b.Name))
	})
	return changes
}

func describeRightChanges(changes []rightChange) []string {
	return lists.Map(changes, rightChange.String)
}

// findRenames returns the roles that the sending side has renamed since earlier, where the other side can follow.
func findRenames(earlier, sent, present rights) roleMap {
	byOID, names := facts{}, roleMap{}
	for _, r := range sent.listRoles() {
		if !present.has(roleRight(r.Name)) {
			byOID[sent[roleRight(r.Name)]] = r.Name
		}
	}
	for _, r := range earlier.listRoles() {
		old := roleRight(r.Name)
		if name := byOID[earlier[old]]; name != "" && present.has(old) && !sent.has(old) {
			names[r.Name] = name
			delete(byOID, earlier[old])
		}
	}
	return names
}

func (m roleMap) describe() []string {
	return lists.Map(slices.Sorted(maps.Keys(m)), func(old string) string { return old + " to " + m[old] })
}

var (
	// quotedListSetting matches the settings whose elements SET quotes. No catalog shows that.
	quotedListSetting = regexp.MustCompile(`^(search_path|temp_tablespaces|(local|session)_preload_libraries)$`)
	settingElement    = regexp.MustCompile(`(?:"[^"]*")+|[^,\s](?:[^,]*[^,\s])?`)
)

// formatSettingValue turns a stored value into what follows SET name TO. That is the same in all versions.
func formatSettingValue(name, stored string) string {
	if !quotedListSetting.MatchString(name) {
		return quote.StandardLiteral(stored)
	}
	var elements []string
	for _, element := range settingElement.FindAllString(stored, -1) {
		if element[0] != '"' && !strings.HasSuffix(name, "_libraries") {
			element = strings.ToLower(element)
		}
		elements = append(elements, quote.StandardLiteral(stripQuotes(element, `"`)))
	}
	return cmp.Or(strings.Join(elements, ", "), "''")
}
