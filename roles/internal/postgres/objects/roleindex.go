package objects

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/runner"
)

// roleIndex keeps validation linear in the number of roles.
type roleIndex struct {
	byName  map[string]Role
	members map[string][]int  // positions in Wanted.Roles, by group
	nearest map[string]string // by unknown name
}

func (w *Wanted) indexRoles() *roleIndex {
	if w.index != nil {
		return w.index
	}
	w.index = &roleIndex{byName: map[string]Role{}, members: map[string][]int{}, nearest: map[string]string{}}
	for i, role := range w.Roles {
		w.index.byName[role.Name] = role
		for _, group := range role.MemberOf {
			w.index.members[group] = append(w.index.members[group], i)
		}
	}
	return w.index
}

// maxSpellChecks limits how many unknown names are compared with all roles. So many are not typing errors.
const maxSpellChecks = 50

// ValidateNamed warns about a role name that looks like a misspelling of an entry in postgres.roles. This is not an
// error, because the role may have been created outside pgrun.
func (w *Wanted) ValidateNamed(v *runner.View, key, name string) {
	index := w.indexRoles()
	if _, isListed := index.byName[name]; isListed || name == "" || name == pgusers.Superuser {
		return
	}
	near, isChecked := index.nearest[name]
	if !isChecked && len(index.nearest) < maxSpellChecks {
		near = spelling.Nearest(name, slices.Collect(maps.Keys(index.byName)))
		index.nearest[name] = near
	}
	if near != "" {
		v.Warning(key, "postgres.roles has no %q (did you mean %q?): the cluster must have this role already", name, near)
	}
}

// warnOfClosedTables warns about the first login that has the owner's rights, but creates tables in its own name.
// Default privileges are not inherited, so the grants do not reach those tables.
func (w *Wanted) warnOfClosedTables(v *runner.View, db Database) {
	at := slices.IndexFunc(db.Grants, func(g Grant) bool {
		return len(g.Tables) > 0 && !g.isAbsent() && g.CreatedBy == nil
	})
	if at < 0 || db.isAbsent() {
		return
	}
	for _, i := range w.indexRoles().members[db.Owner] {
		if role := w.Roles[i]; role.isOwnCreator(db.Name) && role.Name != db.Grants[at].To {
			v.Warning(fmt.Sprintf("roles[%d].member_of", i), "tables that %s creates in the database %s will not belong to "+
				"%s, so %s will get \"permission denied\" on them: give %[1]s `settings: {role: %[3]s}`, or list the roles "+
				"that create tables in the grant's `created_by`", role.Name, db.Name, db.Owner, db.Grants[at].To)
			return
		}
	}
}

// isOwnCreator reports whether the role can log in, and then acts as itself in the database.
func (d Role) isOwnCreator(database string) bool {
	names := slices.AppendSeq(slices.Collect(maps.Keys(d.Settings)), maps.Keys(d.SettingsIn[database]))
	return !d.NoLogin && !d.isAbsent() &&
		!slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, "role") })
}
