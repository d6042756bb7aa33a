package objects

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules/quote"
)

// unmanagedRolesWarning returns a warning about database roles that are not in the inventory, so that forgotten logins
// get noticed.
func unmanagedRolesWarning(live *liveCluster) string {
	var list []string
	for _, other := range live.Others {
		what := "login"
		if other.Super {
			what = "superuser"
		}
		list = append(list, fmt.Sprintf("%s (%s)", other.Name, what))
	}
	if len(list) == 0 {
		return ""
	}
	if n := live.More - len(list); n > 0 {
		list = append(list, fmt.Sprintf("and %d more", n))
	}
	return "roles that the inventory does not have: " + strings.Join(list, ", ") +
		". Add them to postgres.roles, and set `state: absent` on those that should be dropped"
}

// unmanagedMembershipsWarning lists the memberships that member_of does not have. A role that was taken out of
// member_of keeps its privileges.
func (w *Wanted) unmanagedMembershipsWarning(live *liveCluster) string {
	const maxShown = 20
	var list []string
	for _, role := range withoutAbsent(w.Roles) {
		for _, m := range live.Members {
			isCreator := role.CreateRole && m.Partial // since 16, it may administer the roles that it has created
			if m.Member == role.Name && !role.MemberOfExact && !slices.Contains(role.MemberOf, m.Group) && !isCreator {
				list = append(list, role.Name+" in "+m.Group)
			}
		}
	}
	if len(list) == 0 {
		return ""
	}
	list = lists.Abridge(slices.Sorted(slices.Values(list)), maxShown)
	return "memberships that the inventory does not describe: " + strings.Join(list, ", ") + ". Add them to the role's " +
		"`member_of`, or set `member_of_exact: true`, which revokes them (the patroni.unmanaged option controls this warning)"
}

// unmanagedSetting is a setting of a role or database that the inventory does not describe.
type unmanagedSetting struct{ of, name string }

// canBreakGuarantee reports whether a setting can make commits skip the synchronous replica, or keep clients from
// writing.
func canBreakGuarantee(name string) bool {
	// Keep these names in sync with the readLive query.
	return name == "synchronous_commit" || name == "default_transaction_read_only"
}

// unmanagedSettingsWarning lists the settings of roles and databases that the inventory does not describe. Such
// settings override the server's settings. The warning omits their values, which may be secret.
func (w *Wanted) unmanagedSettingsWarning(live *liveCluster, own []Role) string {
	const maxShown = 20
	list := w.unmanagedSettings(live, own)
	if len(list) == 0 {
		return ""
	}
	n := len(list) + max(0, live.MorePromises-len(live.Promises))
	list = list[:min(len(list), maxShown)]
	var texts []string
	for i, s := range list {
		if i > 0 && list[i-1].of == s.of {
			texts[len(texts)-1] += ", " + s.name
		} else {
			texts = append(texts, s.of+": "+s.name)
		}
	}
	if n > len(list) {
		texts = append(texts, fmt.Sprintf("and %d more", n-len(list)))
	}
	risk := ""
	if slices.ContainsFunc(list, func(s unmanagedSetting) bool { return s.name == "synchronous_commit" }) {
		risk = ". Without synchronous_commit, a failover can lose commits that were acknowledged"
	}
	return "settings that the inventory does not describe: " + strings.Join(texts, "; ") +
		". Add them to the `settings` of the database or role (`settings: {}` resets all), or reset them with ALTER ROLE " +
		"or ALTER DATABASE ... RESET (the patroni.unmanaged option controls this warning)" + risk
}

// unmanagedSettings returns the settings that the inventory does not describe. Those that can lose commits or block
// writes come first, so that truncating the list does not hide them.
func (w *Wanted) unmanagedSettings(live *liveCluster, own []Role) []unmanagedSetting {
	described := w.scopeClassifier(own)
	var risky, others []unmanagedSetting
	for _, s := range slices.Concat(live.Settings, live.Promises) {
		known, managed := described(s.Role, s.Database)
		for _, line := range s.List {
			name, _, _ := strings.Cut(line, "=")
			setting := unmanagedSetting{scope{role: s.Role, database: s.Database}.String(), shownName(name)}
			switch {
			case managed:
			case canBreakGuarantee(name):
				risky = append(risky, setting)
			case known:
				others = append(others, setting)
			}
		}
	}
	for _, list := range [][]unmanagedSetting{risky, others} {
		slices.SortFunc(list, func(a, b unmanagedSetting) int {
			return cmp.Or(strings.Compare(a.of, b.of), strings.Compare(a.name, b.name))
		})
	}
	return append(risky, others...)
}

// scopeClassifier returns a function that classifies a scope, given as a role name and a database name. A scope is
// managed if the inventory describes its settings, or drops its role or database. It is known if the inventory lists
// both the role and the database. For settings that apply to all roles, both names are "".
func (w *Wanted) scopeClassifier(own []Role) func(role, database string) (known, managed bool) {
	roles, databases := map[string]string{"": Present}, map[string]string{"": Present}
	for _, role := range slices.Concat(own, w.Roles) {
		roles[role.Name] = cmp.Or(role.State, Present)
	}
	for _, db := range w.Databases {
		databases[db.Name] = cmp.Or(db.State, Present)
	}
	scopes := w.managedScopes()
	return func(role, database string) (known, managed bool) {
		of, in := roles[role], databases[database]
		managed = of == Absent || in == Absent ||
			slices.ContainsFunc(scopes, func(c scope) bool { return c.role == role && c.database == database })
		return of != "" && in != "", managed
	}
}

// unusableWarnings lists roles and databases that match the inventory but cannot be used. pgrun does not fix them,
// because someone may have locked clients out on purpose.
func (w *Wanted) unusableWarnings(live *liveCluster, own []Role) []string {
	var list []string
	for _, role := range own {
		if there := live.Roles[role.Name]; there != nil && there.Ended {
			list = append(list, fmt.Sprintf("the password of the role %s, which Patroni or pgrun uses, has expired: "+
				"run ALTER ROLE %s VALID UNTIL 'infinity'", role.Name, quote.ShownIdentifier(role.Name)))
		}
	}
	for _, role := range withoutAbsent(w.Roles) {
		if there := live.Roles[role.Name]; there != nil && there.Ended && !role.NoLogin && role.ValidUntil == "" {
			list = append(list, fmt.Sprintf("the password of the role %s has expired: set its valid_until (\"infinity\" means "+
				"no expiry), or set `nologin: true`", role.Name))
		}
	}
	for _, db := range w.Databases {
		if there := live.Databases[db.Name]; there != nil && !db.isAbsent() {
			list = append(list, db.unusableWarnings(there)...)
		}
	}
	return list
}

func (d Database) unusableWarnings(live *liveDatabase) []string {
	var list []string
	if why := live.whyClosed(d.Name); why != "" {
		list = append(list, why)
	}
	if live.Limit != nil && *live.Limit == 0 {
		list = append(list, fmt.Sprintf("only superusers can connect to the database %s: its connection limit is 0. ALTER "+
			"DATABASE %s CONNECTION LIMIT -1 removes the limit", d.Name, quote.ShownIdentifier(d.Name)))
	}
	if live.Barred && (d.Owner == "" || d.Owner == live.Owner) && !d.managesConnect(live.Owner) {
		list = append(list, fmt.Sprintf("%s owns the database %s but cannot connect to it: run GRANT CONNECT ON DATABASE "+
			"%s TO %s, or add the connect privilege to the database's grants in the inventory", live.Owner, d.Name,
			quote.ShownIdentifier(d.Name), quote.ShownIdentifier(live.Owner)))
	}
	return list
}

// managesConnect reports whether a grant explicitly gives or revokes the owner's CONNECT privilege.
func (d Database) managesConnect(owner string) bool {
	return slices.ContainsFunc(d.Grants, func(g Grant) bool {
		return (g.To == owner || g.To == "public" && !g.isAbsent()) &&
			slices.ContainsFunc(g.Database, func(p string) bool { return strings.EqualFold(p, "connect") })
	})
}

// whyClosed returns why not even a superuser can connect to a database, or "".
func (l *liveDatabase) whyClosed(name string) string {
	switch {
	case l.Limit != nil && *l.Limit == -2: // PostgreSQL's marker for an invalid database
		return fmt.Sprintf("nobody can connect to the database %s: DROP DATABASE was interrupted. Drop it again, "+
			"then run site.yml to create an empty one", name)
	case l.Closed:
		return fmt.Sprintf("nobody can connect to the database %s: it allows no connections. ALTER DATABASE %s "+
			"ALLOW_CONNECTIONS true allows them again", name, quote.ShownIdentifier(name))
	}
	return ""
}

// markClosed marks the databases that accept no connections, as their owners may decide.
func (l *liveCluster) markClosed(locked *lockedDatabases) {
	for name, db := range l.Databases {
		if db != nil && db.whyClosed(name) != "" {
			locked.add(name, &lockedError{"nobody can connect to the database " + name})
		}
	}
}
