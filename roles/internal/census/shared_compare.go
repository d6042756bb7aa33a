package census

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// sharedComparison compares the shared catalogs of two censuses.
type sharedComparison struct {
	isUpgrade bool
	// reported holds the differences that the rest of the census shows, in more familiar terms.
	reported map[mention]bool
}

// mention is a property of an object, which is named as in a Row: "role app".
type mention struct {
	object   string
	property Property
}

// compareShared returns the differences of the shared catalogs that are not among the reported ones. A catalog or
// column that only one census has is unknown, as is everything in a census that an earlier pgrun release stored.
func compareShared(before, after *Census, reported []Difference) (list []Difference) {
	c := sharedComparison{isUpgrade: before.Major != after.Major, reported: map[mention]bool{}}
	for _, d := range reported {
		c.reported[mention{string(d.Kind) + " " + d.Name, d.Property}] = true
	}
	for name, old := range before.Shared {
		if now, known := after.Shared[name]; known {
			list = append(list, c.compareCatalog(name, old, now)...)
		}
	}
	return list
}

func (c sharedComparison) compareCatalog(name string, old, now Catalog) (list []Difference) {
	// A column that is part of only one key has another meaning there. That is so for the grantor of a membership, which
	// pg_upgrade preserves only from PostgreSQL 16 on.
	key := intersect(old.Key, now.Key)
	keys, secret := slices.Concat(old.Key, now.Key), slices.Concat(old.Secret, now.Secret)
	oldRows, nowRows := indexRows(old.Rows, key), indexRows(now.Rows, key)
	all := maps.Clone(oldRows)
	maps.Copy(all, nowRows)
	for id, row := range all {
		object, named := identifyRow(name, key, row)
		switch {
		case c.isReported(named, Existence):
		case c.isUpgrade && slices.Contains(named, "database template0"): // the new version's initdb creates it
		case oldRows[id] != nil && nowRows[id] != nil:
			for _, d := range compareRows(object, oldRows[id].omit(keys), nowRows[id].omit(keys), secret) {
				if !c.isColumnReported(name, named, d, oldRows[id]) {
					list = append(list, d)
				}
			}
		case c.isReported(named, findProperty(name, "")):
		case nowRows[id] == nil:
			content := cmp.Or(row.omit(keys).omit(secret).String(), hasData)
			list = append(list, Difference{Object: object, Property: Existence, Before: content})
		case !c.isUpgrade || name != "pg_authid": // an unreported role is a predefined one, which versions add
			list = append(list, Difference{Object: object, Property: Existence, After: hasData})
		}
	}
	return list
}

func (c sharedComparison) isReported(objects []string, property Property) bool {
	return slices.ContainsFunc(objects, func(object string) bool { return c.reported[mention{object, property}] })
}

// isColumnReported also covers a reference to an object that is missing, such as a database's tablespace.
func (c sharedComparison) isColumnReported(catalog string, named []string, d Difference, old Row) bool {
	column := string(d.Property)
	return c.isReported(named, findProperty(catalog, column)) ||
		column == "dattablespace" && c.isReported(old[column], Existence)
}

// findProperty returns the property under which the rest of a census shows a column, or "" if it does not.
func findProperty(catalog, column string) Property {
	switch catalog {
	case "pg_db_role_setting":
		return "settings"
	case "pg_auth_members":
		return "memberships"
	}
	return map[string]Property{
		"rolsuper": "attributes", "rolinherit": "attributes", "rolcreaterole": "attributes", "rolcreatedb": "attributes",
		"rolcanlogin": "attributes", "rolreplication": "attributes", "rolbypassrls": "attributes",
		"rolconnlimit": "attributes", "rolvaliduntil": "attributes", string(Verifier): Password,
		"datdba": "owner", "datallowconn": Connections, "datconnlimit": Connections, "datacl": "privileges",
		"encoding": "locale", "datcollate": "locale", "datctype": "locale", "spcowner": "owner",
		"subenabled": Enabled, "subslotname": "slot", "subpublications": "publications",
	}[column]
}

func indexRows(rows []Row, key []string) map[string]Row {
	index := make(map[string]Row, len(rows))
	for _, row := range rows {
		var id strings.Builder
		for _, column := range key {
			fmt.Fprintf(&id, "%q", row[column])
		}
		index[id.String()] = row
	}
	return index
}

// rowPrefix begins the Kind of a row that is no object by itself.
const rowPrefix = "row of "

// IsLostRow reports whether a shared catalog has lost a row although the objects that it names exist, such as a comment
// or the settings for all roles, or whether a replication origin is missing.
func (d Difference) IsLostRow() bool {
	return d.Property == Existence && d.After == "" &&
		(d.Kind == KindOrigin || strings.HasPrefix(string(d.Kind), rowPrefix))
}

// identifyRow returns the object that a row stands for, and all objects that its key names.
func identifyRow(catalog string, key []string, row Row) (object Object, named []string) {
	for _, column := range key {
		named = append(named, row[column]...)
	}
	kind, isKnown := map[string]Kind{
		"pg_authid": KindRole, "pg_database": KindDatabase, "pg_tablespace": KindTablespace,
		"pg_subscription": KindSubscription, "pg_replication_origin": KindOrigin,
	}[catalog]
	if !isKnown || len(named) == 0 {
		// Only the settings of ALTER ROLE ALL have a key that names nothing.
		name := cmp.Or(strings.Join(named, " and "), "all roles")
		return Object{Kind: Kind(rowPrefix + catalog + " for"), Name: name}, named
	}
	last := len(named) - 1
	object = Object{Kind: kind, Name: named[last]}
	if last > 0 {
		object.Database = strings.TrimPrefix(named[0], "database ")
	}
	named[last] = string(kind) + " " + object.Name
	return object, named
}

func compareRows(object Object, old, now Row, secret []string) []Difference {
	list := compareProperties(object, old.sortValues(), now.sortValues())
	for i, d := range list {
		if slices.Contains(secret, string(d.Property)) {
			list[i].Before, list[i].After = "one secret", "another"
		} else {
			list[i].Before, list[i].After = shorten(d.Before), shorten(d.After)
		}
	}
	return list
}

func (r Row) sortValues() properties {
	sorted := properties{}
	for column, values := range r {
		sorted[Property(column)] = sortedCopy(values)
	}
	return sorted
}

func (r Row) omit(columns []string) Row {
	rest := maps.Clone(r)
	maps.DeleteFunc(rest, func(column string, _ []string) bool { return slices.Contains(columns, column) })
	return rest
}

func (r Row) String() string {
	var columns []string
	for _, column := range slices.Sorted(maps.Keys(r)) {
		columns = append(columns, column+": "+List(r[column]))
	}
	return shorten(strings.Join(columns, "; "))
}

// shorten cuts a value for a message: a comment can have any length.
func shorten(value string) string {
	const maxRunes = 300
	if runes := []rune(value); len(runes) > maxRunes {
		return string(runes[:maxRunes]) + "..."
	}
	return value
}
