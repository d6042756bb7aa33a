package objects

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/runner"
)

// Validate reports what is wrong with the roles, databases and extensions.
func (w *Wanted) Validate(v *runner.View) {
	w.validateRoles(v)
	w.validateDatabases(v)
	w.validateDrops(v)
}

// whyReserved returns why a role name is reserved, or "" if it is not.
func whyReserved(name string) string {
	switch {
	case strings.HasPrefix(name, "pg_"):
		return "begins with pg_, which is reserved for PostgreSQL"
	case name == "public" || name == "none":
		return "is a reserved name in PostgreSQL"
	}
	return map[string]string{
		pgusers.Superuser:  "is the superuser that Patroni uses; its password is patroni.superuser_password",
		pgusers.Replicator: "is the role that replicas use for streaming; its password is patroni.replication_password",
		pgusers.RewindUser: "is the role that pg_rewind uses; its password is patroni.rewind_password",
		pgusers.Probe:      "is the role that pgrun uses for test writes through the load balancers",
	}[name]
}

// whyNameTaken returns why a role name cannot be used in this cluster, or "" if it can.
func whyNameTaken(v *runner.View, name string) string {
	type claimedRoles struct{}
	claimed := runner.PerCluster(v, claimedRoles{}, func() []Role {
		roles, _ := Claimed(v)
		return roles
	})
	if hasRole(claimed, name) {
		return "is a role that pgrun creates for its own use"
	}
	return whyReserved(name)
}

func (w *Wanted) validateRoles(v *runner.View) {
	seen, databases := map[string]bool{}, map[string]bool{}
	for _, db := range w.Databases {
		databases[db.Name] = !db.isAbsent()
	}
	for i, role := range w.Roles {
		key := fmt.Sprintf("roles[%d]", i)
		switch {
		case !ValidName(role.Name):
			v.Problem(key+".name", "%q is not a valid role name; it must have 1 to 63 bytes and no control characters",
				role.Name)
		case whyNameTaken(v, role.Name) != "":
			v.Problem(key+".name", "%s %s", role.Name, whyNameTaken(v, role.Name))
		case seen[role.Name]:
			v.Problem(key+".name", "%q is listed twice", role.Name)
		}
		seen[role.Name] = true
		validateEnds(v, key, role.Name, role.State)
		for j, group := range role.MemberOf {
			if !ValidName(group) {
				v.Problem(fmt.Sprintf("%s.member_of[%d]", key, j), "%q is not a valid role name", group)
			}
			w.ValidateNamed(v, fmt.Sprintf("%s.member_of[%d]", key, j), group)
		}
		if role.ConnectionLimit < -1 {
			v.Problem(key+".connection_limit", "%d is too low; use 0 or more, or -1 for no limit", role.ConnectionLimit)
		}
		if parseExpiry(role.ValidUntil) < 0 {
			v.Problem(key+".valid_until", "%q is not a time; use a value such as 2026-12-31 or "+
				"2026-12-31T18:00:00Z, or infinity",
				role.ValidUntil)
		}
		validateState(v, key, role.State)
		validateSettings(v, key+".settings", role.Settings, role.MemberOf)
		for name, settings := range role.SettingsIn {
			validateSettings(v, key+".settings_in."+name, settings, role.MemberOf)
			if !databases[name] {
				v.Problem(key+".settings_in."+name, "is not in postgres.databases")
			}
		}
	}
}

func validateState(v *runner.View, key, state string) {
	if state != "" && state != Present && state != Absent {
		v.Problem(key+".state", `%q is not a state; use "present" or "absent"`, state)
	}
}

// validateDrops reports references to objects that have `state: absent`.
func (w *Wanted) validateDrops(v *runner.View) {
	dropped := map[string]bool{}
	for _, role := range w.Roles {
		dropped[role.Name] = role.isAbsent()
	}
	for i, db := range w.Databases {
		key := fmt.Sprintf("databases[%d]", i)
		if dropped[db.Owner] && !db.isAbsent() {
			v.Problem(key+".owner", "the role %s has state: absent", db.Owner)
		}
		db.validateDrop(v, key)
	}
	for i, role := range w.Roles {
		for _, group := range role.MemberOf {
			if dropped[group] {
				v.Problem(fmt.Sprintf("roles[%d].member_of", i), "the role %s has state: absent", group)
			}
		}
	}
}

func (d Database) validateDrop(v *runner.View, key string) {
	switch {
	case d.Name == pgusers.Superuser && (d.isAbsent() || d.Settings != nil):
		v.Problem(key, "the database postgres cannot be dropped or have settings: Patroni and pgrun use it")
	case d.DropData != "" && d.DropData != d.Name:
		v.Problem(key+".drop_data", "%q is not the name of this database (%s)", d.DropData, d.Name)
	case d.DropData != "" && !d.isAbsent():
		v.Problem(key+".drop_data", "has no effect without `state: absent`")
	}
}

func (w *Wanted) validateDatabases(v *runner.View) {
	seen := map[string]bool{}
	for i, db := range w.Databases {
		key := fmt.Sprintf("databases[%d]", i)
		switch {
		case !ValidName(db.Name):
			v.Problem(key+".name", "%q is not a valid database name; it must have 1 to 63 bytes and no control characters",
				db.Name)
		case db.Name == "template0" || db.Name == "template1":
			v.Problem(key+".name", "%s belongs to PostgreSQL", db.Name)
		case seen[db.Name]:
			v.Problem(key+".name", "%q is listed twice", db.Name)
		}
		seen[db.Name] = true
		validateEnds(v, key, db.Name, db.State)
		switch {
		case db.Owner != "" && !ValidName(db.Owner):
			v.Problem(key+".owner", "%q is not a valid role name", db.Owner)
		case db.Name == pgusers.Superuser && db.Owner != "" && db.Owner != pgusers.Superuser:
			v.Problem(key+".owner", "the database postgres must be owned by postgres: Patroni and pgrun use it as "+
				"superusers; create a separate database for %s", db.Owner)
		default:
			w.ValidateNamed(v, key+".owner", db.Owner)
		}
		db.validateCreation(v, key)
		validateState(v, key, db.State)
		validateSettings(v, key+".settings", db.Settings, nil)
		validateExtensions(v, key+".extensions", db.Extensions)
		w.validateGrants(v, key+".grants", db)
		w.validateSchemas(v, key+".schemas", db)
		w.warnOfClosedTables(v, db)
	}
	validateExtensions(v, "extensions", w.Extensions)
}

func validateExtensions(v *runner.View, key string, list []Extension) {
	for i, e := range list {
		at := fmt.Sprintf("%s[%d]", key, i)
		if !ValidName(e.Name) {
			v.Problem(at, "%q is not a valid extension name", e.Name)
		}
		if right := correctExtensionName(e.Name); right != e.Name && e.State != Absent {
			v.Problem(at, "PostgreSQL knows no extension %q (did you mean %q?)", e.Name, right)
		}
		validateState(v, at, e.State)
		if e.Schema != "" && !ValidName(e.Schema) {
			v.Problem(at+".schema", "%q is not a valid schema name", e.Schema)
		}
	}
}

// ValidName reports whether PostgreSQL stores a name unchanged. PostgreSQL truncates names longer than 63 bytes.
func ValidName(name string) bool {
	return name != "" && len(name) <= 63 && !strings.ContainsFunc(name, func(c rune) bool { return c < ' ' || c == 127 })
}

// validateEnds reports a name that begins or ends with a character that nobody sees, as one copied from a web page
// may. An object with such a name can still be dropped.
func validateEnds(v *runner.View, key, name, state string) {
	visible := strings.TrimFunc(name, func(c rune) bool {
		return !unicode.IsPrint(c) && unicode.In(c, unicode.Z, unicode.Cf, unicode.Cc) ||
			unicode.Is(unicode.Other_Default_Ignorable_Code_Point, c)
	})
	if visible != name && state != Absent && ValidName(name) {
		v.Problem(key+".name", "%+q begins or ends with an invisible character or a no-break space, which clients "+
			"would have to type: write %q, and rename the object if it exists", name, visible)
	}
}
