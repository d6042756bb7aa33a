package census

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/pg/wal"
)

// Kind is a kind of object in a census, as it appears in messages.
type Kind string

// The kinds.
const (
	KindDatabase     Kind = "database"
	KindRole         Kind = "role"
	KindExtension    Kind = "extension"
	KindDictionary   Kind = "text search dictionary"
	KindSubscription Kind = "subscription"
	KindPublication  Kind = "publication"
	KindSlot         Kind = "logical slot"
	KindUnlogged     Kind = "unlogged table"
	KindTablespace   Kind = "tablespace"
	KindOrigin       Kind = "replication origin"
	KindSetting      Kind = "setting"
)

// Property is an attribute of an object that can differ between two censuses.
type Property string

// The properties that a plan may need to refer to.
const (
	Existence   Property = "existence"
	Connections Property = "connections" // of a database
	Password    Property = "password"    // of a role: how it is hashed
	Verifier    Property = "rolpassword" // of a role: its password, even if it was only set again
	Enabled     Property = "state"       // of a subscription
	Tables      Property = "tables"      // of a subscription or a publication
	Position    Property = "position"    // of a subscription; only a move backwards is a difference
	Data        Property = "data"        // of an unlogged table
	Version     Property = "version"     // of an extension
)

// Object identifies an object in a census. Database is empty for server-wide objects.
type Object struct {
	Kind           Kind
	Database, Name string
}

// Label returns the object's name, with its database.
func (o Object) Label() string {
	if o.Database == "" {
		return o.Name
	}
	return o.Name + " in " + o.Database
}

// Difference is a difference between two censuses. For Existence, either Before or After is empty, and the
// other may describe the object.
type Difference struct {
	Object
	Property      Property
	Before, After string
}

// IsAddition reports whether the object is new, or has received its first data.
func (d Difference) IsAddition() bool {
	return d.Property == Existence && d.Before == "" || d.Property == Data && d.After == hasData
}

func (d Difference) String() string {
	subject := "the " + string(d.Kind) + " " + d.Label()
	switch {
	case d.Property == Existence && d.After == "" && d.Before != hasData:
		return subject + " is missing (" + d.Before + ")"
	case d.Property == Existence && d.After == "":
		return subject + " is missing"
	case d.Property == Existence:
		return subject + " is new"
	}
	return fmt.Sprintf("%s differs in its %s: before %s, now %s", subject, d.Property, d.Before, d.After)
}

// properties holds the properties of one object, each as a sorted list. An unknown property is absent.
type properties map[Property][]string

const hasData = "present"

// Compare returns all differences between two catalog snapshots, sorted. A database's content is compared only if both
// snapshots include it.
func Compare(before, after *Census) []Difference {
	old, now := before.listObjects(), after.listObjects()
	all := maps.Clone(old)
	maps.Copy(all, now)
	oldRead, nowRead := before.readableDatabases(), after.readableDatabases()
	var list []Difference
	for object := range all {
		switch {
		case object.Database != "" && (!oldRead[object.Database] || !nowRead[object.Database]):
		case old[object] != nil && now[object] != nil:
			list = append(list, compareProperties(object, old[object], now[object])...)
		case object.Kind == KindSetting: // one census may lack the privilege to read it
		case now[object] == nil:
			list = append(list, Difference{Object: object, Property: Existence, Before: hasData})
		default:
			list = append(list, Difference{Object: object, Property: Existence, After: hasData})
		}
	}
	list = append(list, compareShared(before, after, list)...)
	slices.SortFunc(list, func(a, b Difference) int { return cmp.Compare(a.String(), b.String()) })
	return list
}

func compareProperties(object Object, old, now properties) (list []Difference) {
	for property, before := range old {
		after, known := now[property]
		if !known || slices.Equal(before, after) || property == Position && hasAdvanced(before[0], after[0]) {
			continue
		}
		list = append(list, Difference{object, property, describeEntries(before, after), describeEntries(after, before)})
	}
	return list
}

func hasAdvanced(before, after string) bool {
	from, _ := wal.ParseLSN(before)
	to, _ := wal.ParseLSN(after)
	return to >= from
}

// maxListed is how many names a message lists.
const maxListed = 10

// List joins names for a message. If there are too many, it shows the first ones and counts the rest.
func List(names []string) string {
	if len(names) > maxListed {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxListed], ", "), len(names)-maxListed)
	}
	return cmp.Or(strings.Join(names, ", "), "none")
}

// describeEntries formats entries for a message. Entries that are missing from the other list come first, so that a
// truncated list still shows the difference.
func describeEntries(entries, other []string) string {
	var own, shared []string
	for _, entry := range entries {
		if _, found := slices.BinarySearch(other, entry); found {
			shared = append(shared, entry)
		} else {
			own = append(own, entry)
		}
	}
	return List(append(own, shared...))
}

func (c *Census) readableDatabases() map[string]bool {
	read := map[string]bool{}
	for _, d := range c.Databases {
		read[d.Name] = d.IsRead()
	}
	return read
}

func sortedCopy(list []string) []string { return slices.Sorted(slices.Values(list)) }

func chooseValue(condition bool, yes, no string) []string {
	if condition {
		return []string{yes}
	}
	return []string{no}
}

func (c *Census) listObjects() map[Object]properties {
	all := map[Object]properties{}
	for _, d := range c.Databases {
		all[Object{Kind: KindDatabase, Name: d.Name}] = properties{
			"owner": {d.Owner}, Connections: {d.describeConnections()}, "locale": {d.Locale},
			"privileges": sortedCopy(d.Privileges), "settings": sortedCopy(d.Settings),
		}
		d.addContent(all)
	}
	for _, r := range c.Roles {
		role := properties{
			"attributes": sortedCopy(r.Attributes), "memberships": sortedCopy(r.MemberOf), "settings": sortedCopy(r.Settings),
		}
		if r.Password != "" {
			role[Password] = []string{r.Password}
		}
		all[Object{Kind: KindRole, Name: r.Name}] = role
	}
	for _, s := range c.Slots {
		all[Object{Kind: KindSlot, Name: s.Name}] = properties{"database": {s.Database}, "plugin": {s.Plugin}}
	}
	for _, t := range c.Tablespaces {
		all[Object{Kind: KindTablespace, Name: t.Name}] = properties{"owner": {t.Owner}}
	}
	for name, value := range c.Settings {
		// Spaces after the commas of a list are not significant.
		all[Object{Kind: KindSetting, Name: name}] = properties{"value": {strings.ReplaceAll(value, ", ", ",")}}
	}
	return all
}

func (d Database) describeConnections() string {
	switch {
	case d.IsInvalid():
		return "refused (it is invalid)"
	case !d.AllowsConnections:
		return "refused"
	case d.ConnectionLimit >= 0:
		return "limited to " + strconv.Itoa(d.ConnectionLimit)
	}
	return "allowed"
}

func (d Database) addContent(all map[Object]properties) {
	for _, e := range d.Extensions {
		all[Object{KindExtension, d.Name, e.Name}] = properties{Version: {e.Version}}
	}
	for _, dictionary := range d.Dictionaries {
		all[Object{KindDictionary, d.Name, dictionary.Name}] = properties{"files": sortedCopy(dictionary.dataFiles())}
	}
	for _, s := range d.Subscriptions {
		all[Object{KindSubscription, d.Name, s.Name}] = properties{
			Enabled: chooseValue(s.Enabled, "enabled", "disabled"), "slot": {s.Slot}, "publications": sortedCopy(s.Publications),
			Tables: sortedCopy(s.Tables), Position: {s.Position},
		}
	}
	for _, p := range d.Publications {
		all[Object{KindPublication, d.Name, p.Name}] = properties{
			"scope": chooseValue(p.AllTables, "all tables", "chosen tables"), Tables: sortedCopy(p.Tables),
		}
	}
	for _, u := range d.Unlogged {
		all[Object{KindUnlogged, d.Name, u.Name}] = properties{Data: chooseValue(u.HasData, hasData, "empty")}
	}
}
