package objects

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/runner"
)

// Validate reports what is wrong with the roles, databases and extensions.
func (w *Wanted) Validate(v *runner.View) {
	w.validateRoles(v)
	w.validateDatabases(v)
	w.validateGoing(v)
}

// reserved says why a role cannot be named so; "" is that it can.
func reserved(name string) string {
	switch {
	case strings.HasPrefix(name, "pg_"):
		return "begins with pg_, and those names belong to PostgreSQL"
	case name == "public" || name == "none":
		return "is a word of PostgreSQL's own"
	}
	return map[string]string{
		Superuser:  "is the superuser that Patroni uses; its password is patroni.superuser_password",
		Replicator: "is the role by which replicas stream; its password is patroni.replication_password",
		RewindUser: "is the role by which pg_rewind works; its password is patroni.rewind_password",
		Probe:      "is the role by which pgrun writes through the balancers",
	}[name]
}

// taken says why a role of this cluster cannot be named so; "" is that it can.
func taken(v *runner.View, name string) string {
	type claimedRoles struct{}
	claimed := runner.PerCluster(v, claimedRoles{}, func() []Role {
		roles, _ := Claimed(v)
		return roles
	})
	if has(claimed, name) {
		return "is a role that pgrun makes for its own use"
	}
	return reserved(name)
}

func (w *Wanted) validateRoles(v *runner.View) {
	var seen []string
	for i, role := range w.Roles {
		key := fmt.Sprintf("roles[%d]", i)
		switch {
		case !ValidName(role.Name):
			v.Problem(key+".name", "%q cannot name a role; it has 1 to 63 bytes and no control characters", role.Name)
		case taken(v, role.Name) != "":
			v.Problem(key+".name", "%s %s", role.Name, taken(v, role.Name))
		case slices.Contains(seen, role.Name):
			v.Problem(key+".name", "%q is listed twice", role.Name)
		}
		seen = append(seen, role.Name)
		for j, group := range role.MemberOf {
			if !ValidName(group) {
				v.Problem(fmt.Sprintf("%s.member_of[%d]", key, j), "%q cannot name a role", group)
			}
			w.ValidateNamed(v, fmt.Sprintf("%s.member_of[%d]", key, j), group)
		}
		if role.ConnectionLimit < -1 {
			v.Problem(key+".connection_limit", "%d is too low; -1 means no limit", role.ConnectionLimit)
		}
		if ends(role.ValidUntil) < 0 {
			v.Problem(key+".valid_until", "%q is not a time; write one such as 2026-12-31 or 2026-12-31T18:00:00Z, or infinity", role.ValidUntil)
		}
		validateState(v, key, role.State)
		validateSettings(v, key+".settings", role.Settings)
		for name, settings := range role.SettingsIn {
			validateSettings(v, key+".settings_in."+name, settings)
			if !slices.ContainsFunc(w.Databases, func(d Database) bool { return d.Name == name && !d.absent() }) {
				v.Problem(key+".settings_in."+name, "is not in postgres.databases")
			}
		}
	}
}

func validateState(v *runner.View, key, state string) {
	if state != "" && state != Present && state != Absent {
		v.Problem(key+".state", "%q is not a state; write present or absent", state)
	}
}

// validateGoing reports what uses an object whose state is absent.
func (w *Wanted) validateGoing(v *runner.View) {
	going := map[string]bool{}
	for _, role := range w.Roles {
		going[role.Name] = role.absent()
	}
	for i, db := range w.Databases {
		key := fmt.Sprintf("databases[%d]", i)
		if going[db.Owner] && !db.absent() {
			v.Problem(key+".owner", "%s has state: absent", db.Owner)
		}
		db.validateGoing(v, key)
	}
	for i, role := range w.Roles {
		for _, group := range role.MemberOf {
			if going[group] {
				v.Problem(fmt.Sprintf("roles[%d].member_of", i), "%s has state: absent", group)
			}
		}
	}
}

func (d Database) validateGoing(v *runner.View, key string) {
	switch {
	case d.Name == Superuser && (d.absent() || d.Settings != nil):
		v.Problem(key, "the database postgres stays as it is: Patroni and pgrun work there")
	case d.DropData != "" && d.DropData != d.Name:
		v.Problem(key+".drop_data", "%q is not the name of this database, %s", d.DropData, d.Name)
	case d.DropData != "" && !d.absent():
		v.Problem(key+".drop_data", "has no meaning without state: absent")
	}
}

func (w *Wanted) validateDatabases(v *runner.View) {
	var seen []string
	for i, db := range w.Databases {
		key := fmt.Sprintf("databases[%d]", i)
		switch {
		case !ValidName(db.Name):
			v.Problem(key+".name", "%q cannot name a database; it has 1 to 63 bytes and no control characters", db.Name)
		case db.Name == "template0" || db.Name == "template1":
			v.Problem(key+".name", "%s belongs to PostgreSQL", db.Name)
		case slices.Contains(seen, db.Name):
			v.Problem(key+".name", "%q is listed twice", db.Name)
		}
		seen = append(seen, db.Name)
		switch {
		case db.Owner != "" && !ValidName(db.Owner):
			v.Problem(key+".owner", "%q cannot name a role", db.Owner)
		case db.Name == Superuser && db.Owner != "" && db.Owner != Superuser:
			v.Problem(key+".owner", "the database postgres stays with postgres: Patroni and pgrun work there as superusers; make a database of its own for %s", db.Owner)
		default:
			w.ValidateNamed(v, key+".owner", db.Owner)
		}
		db.validateCreation(v, key)
		validateState(v, key, db.State)
		validateSettings(v, key+".settings", db.Settings)
		validateExtensions(v, key+".extensions", db.Extensions)
		w.validateGrants(v, key+".grants", db)
	}
	validateExtensions(v, "extensions", w.Extensions)
}

// ValidateNamed warns of a role that is named nearly as one of the section. It
// may be one that only the cluster has; where it is not, Objects refuses it.
func (w *Wanted) ValidateNamed(v *runner.View, key, name string) {
	var names []string
	for _, role := range w.Roles {
		names = append(names, role.Name)
	}
	if near := config.Nearest(name, names); name != "" && name != Superuser && near != "" && !slices.Contains(names, name) {
		v.Warning(key, "postgres.roles has no %q (did you mean %q?): the cluster must have this role already", name, near)
	}
}

func validateExtensions(v *runner.View, key string, list []Extension) {
	for i, e := range list {
		at := fmt.Sprintf("%s[%d]", key, i)
		if !ValidName(e.Name) {
			v.Problem(at, "%q cannot name an extension", e.Name)
		}
		validateState(v, at, e.State)
		if e.Schema != "" && !ValidName(e.Schema) {
			v.Problem(at+".schema", "%q cannot name a schema", e.Schema)
		}
	}
}

// ValidName reports whether PostgreSQL keeps a name as it is: longer ones are
// cut.
func ValidName(name string) bool {
	return name != "" && len(name) <= 63 && !strings.ContainsFunc(name, func(c rune) bool { return c < ' ' || c == 127 })
}
