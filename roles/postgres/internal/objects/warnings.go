package objects

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/runner"
)

// undescribed names the roles that the inventory does not have: nothing else
// shows which of them can still log in.
func undescribed(live *liveCluster) string {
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
		"; write them in postgres.roles, with state: absent where a role should be dropped"
}

// strangeSetting is a setting of a role or a database that the inventory does
// not describe.
type strangeSetting struct{ of, name string }

// takesPromise reports whether a setting can: commits wait for no standby,
// or a client that wants to write cannot. readLive names the same ones.
func takesPromise(name string) bool {
	return name == "synchronous_commit" || name == "default_transaction_read_only"
}

// undescribedSettings names the settings of roles and databases that nothing
// describes. They count before the server's. Their values may be secret.
func (w *Wanted) undescribedSettings(live *liveCluster, own []Role) string {
	const most = 20
	list := w.strangeSettings(live, own)
	if len(list) == 0 {
		return ""
	}
	n := len(list) + max(0, live.MorePromises-len(live.Promises))
	list = list[:min(len(list), most)]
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
	if slices.ContainsFunc(list, func(s strangeSetting) bool { return s.name == "synchronous_commit" }) {
		risk = ". Without synchronous_commit, a failover can lose commits that were acknowledged"
	}
	return "settings that the inventory does not describe: " + strings.Join(texts, "; ") +
		"; write them in settings of the database or role (settings: {} resets), " +
		"or take them back by ALTER ROLE or ALTER DATABASE ... RESET (patroni.unmanaged)" + risk
}

// strangeSettings are those that nothing describes, and first what takes a
// promise away: no number of others hides that.
func (w *Wanted) strangeSettings(live *liveCluster, own []Role) []strangeSetting {
	described := w.described(own)
	var promises, others []strangeSetting
	for _, s := range slices.Concat(live.Settings, live.Promises) {
		all, is := described(s.Role, s.Database)
		for _, line := range s.List {
			name, _, _ := strings.Cut(line, "=")
			strange := strangeSetting{scope{role: s.Role, database: s.Database}.String(), shownName(name)}
			switch {
			case is:
			case takesPromise(name):
				promises = append(promises, strange)
			case all:
				others = append(others, strange)
			}
		}
	}
	for _, list := range [][]strangeSetting{promises, others} {
		slices.SortFunc(list, func(a, b strangeSetting) int {
			return cmp.Or(strings.Compare(a.of, b.of), strings.Compare(a.name, b.name))
		})
	}
	return append(promises, others...)
}

// described returns what says whether the inventory describes the settings of a scope,
// or they go with it; and whether it should describe all: it has the role and the
// database. Both names are "" for all roles.
func (w *Wanted) described(own []Role) func(role, database string) (all, is bool) {
	roles, databases := map[string]string{"": Present}, map[string]string{"": Present}
	for _, role := range slices.Concat(own, w.Roles) {
		roles[role.Name] = cmp.Or(role.State, Present)
	}
	for _, db := range w.Databases {
		databases[db.Name] = cmp.Or(db.State, Present)
	}
	scopes := w.scopes()
	return func(role, database string) (all, is bool) {
		of, in := roles[role], databases[database]
		is = of == Absent || in == Absent ||
			slices.ContainsFunc(scopes, func(c scope) bool { return c.role == role && c.database == database })
		return of != "" && in != "", is
	}
}

// unusable names what the inventory asks for and nobody can use, though it is
// there as described. Somebody may have closed it to keep clients out for a
// while, so pgrun does not open it.
func (w *Wanted) unusable(live *liveCluster, own []Role) []string {
	var list []string
	for _, role := range own {
		if there := live.Roles[role.Name]; there != nil && there.Ended {
			list = append(list, fmt.Sprintf("the password of the role %s, which Patroni or pgrun uses, has expired: "+
				"ALTER ROLE %s VALID UNTIL 'infinity'", role.Name, inSQL(role.Name)))
		}
	}
	for _, role := range present(w.Roles) {
		if there := live.Roles[role.Name]; there != nil && there.Ended && !role.NoLogin && role.ValidUntil == "" {
			list = append(list, fmt.Sprintf("the password of the role %s has expired: "+
				"write valid_until (infinity is for ever), or nologin: true", role.Name))
		}
	}
	for _, db := range w.Databases {
		if there := live.Databases[db.Name]; there != nil && !db.absent() {
			list = append(list, db.unusable(there)...)
		}
	}
	return list
}

func (d Database) unusable(live *liveDatabase) []string {
	var list []string
	if why := live.closed(d.Name); why != "" {
		list = append(list, why)
	}
	if live.Limit != nil && *live.Limit == 0 {
		list = append(list, fmt.Sprintf("only superusers can connect to the database %s: its connection limit is 0; "+
			"ALTER DATABASE %s CONNECTION LIMIT -1 takes that back", d.Name, inSQL(d.Name)))
	}
	if live.Barred && (d.Owner == "" || d.Owner == live.Owner) && !d.decidesConnect(live.Owner) {
		list = append(list, fmt.Sprintf("%s owns the database %s and cannot connect to it: GRANT CONNECT ON DATABASE %s "+
			"TO %s, or write a grant of connect in its grants", live.Owner, d.Name, inSQL(d.Name), inSQL(live.Owner)))
	}
	return list
}

// decidesConnect reports whether a grant gives the owner the privilege to
// connect, or takes it away on purpose.
func (d Database) decidesConnect(owner string) bool {
	return slices.ContainsFunc(d.Grants, func(g Grant) bool {
		return (g.To == owner || g.To == "public" && !g.absent()) &&
			slices.ContainsFunc(g.Database, func(p string) bool { return strings.EqualFold(p, "connect") })
	})
}

// closed says why not even a superuser can connect to a database.
func (l *liveDatabase) closed(name string) string {
	switch {
	case l.Limit != nil && *l.Limit == -2: // PostgreSQL's mark
		return fmt.Sprintf("nobody can connect to the database %s: DROP DATABASE broke off in it; drop it, "+
			"and a run of site.yml makes an empty one", name)
	case l.Closed:
		return fmt.Sprintf("nobody can connect to the database %s: it allows no connections; "+
			"ALTER DATABASE %s ALLOW_CONNECTIONS true takes that back", name, inSQL(name))
	}
	return ""
}

var plainName = regexp.MustCompile(`^[a-z_][a-z0-9_]*$`)

// inSQL is a name in a statement that a message shows.
func inSQL(name string) string {
	if plainName.MatchString(name) {
		return name
	}
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}

// refuseClosed refuses databases in which the section wants something and to
// which nobody can connect.
func (w *Wanted) refuseClosed(live *liveCluster) error {
	for _, db := range w.Databases {
		there := live.Databases[db.Name]
		if there == nil || db.absent() || len(w.extensionsOf(db))+len(db.Grants) == 0 {
			continue
		}
		if why := there.closed(db.Name); why != "" {
			return runner.Refusing("the extensions and grants of the database %s cannot be looked at", db.Name).
				Because("%s", why)
		}
	}
	return nil
}
