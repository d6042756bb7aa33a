package serverlimits

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/postgres/objects"
	"github.com/pgrun/pgrun/roles/internal/psql"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const (
	absent = "absent"

	// How long before its expiry a password is a note, and a fault.
	expiryNote  = 30 * 24 * time.Hour
	expiryFault = 7 * 24 * time.Hour
)

func newRefusal(code fault.Code, object, harm string) runner.Finding {
	return runner.Finding{Code: code, Object: object, Hinders: runner.Writes | runner.Reads, Harm: harm}
}

func nameRole(name string) string { return `role "` + journald.Clean(name) + `"` }

func nameDatabase(name string) string { return `database "` + journald.Clean(name) + `"` }

// listServiceRoles returns the roles of Patroni, pgrun and the services that it installs.
func (r *report) listServiceRoles() []string {
	names := []string{pgusers.Superuser, pgusers.Replicator, pgusers.RewindUser, pgusers.Probe}
	claimed, _ := objects.Claimed(r.View)
	for _, role := range claimed {
		names = append(names, role.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// listLogins returns the roles that the inventory lets log in.
func (r *report) listLogins() []postgres.DatabaseRole {
	return slices.DeleteFunc(slices.Clone(r.section.Roles), func(role postgres.DatabaseRole) bool {
		return role.NoLogin || role.State == absent
	})
}

// listAccesses returns each database's owner and the roles that have a grant to connect, unless one revokes that.
func (r *report) listAccesses() []access {
	list := []access{}
	isConnect := func(privilege string) bool { return strings.EqualFold(privilege, "connect") }
	for _, d := range r.section.Databases {
		if d.State == absent {
			continue
		}
		list = append(list, access{d.Owner, d.Name})
		for _, grant := range d.Grants {
			if !slices.ContainsFunc(grant.Database, isConnect) {
				continue
			}
			granted := access{grant.To, d.Name}
			if list = slices.DeleteFunc(list, func(a access) bool { return a == granted }); grant.State != absent {
				list = append(list, granted)
			}
		}
	}
	return list
}

func (r role) expiry() string { return formatTime(time.Unix(*r.Expires, 0)) }

func (r role) isExpiredIn(d time.Duration) bool {
	return r.HasPassword && r.Expires != nil && *r.Expires <= time.Now().Add(d).Unix()
}

func (r *report) checkLogins() {
	for _, name := range r.listServiceRoles() {
		if live, exists := r.state.Roles[name]; exists {
			r.checkServiceRole(name, live)
		}
	}
	for _, wanted := range r.listLogins() {
		live, exists := r.state.Roles[wanted.Name]
		who, why := nameRole(wanted.Name), ""
		switch {
		case !exists: // the inventory may be ahead of the cluster
			r.addNote("login", who+" does not exist; site.yml creates it")
		case !live.Login:
			why = "NOLOGIN"
		case live.Limit == 0 && !live.Superuser:
			why = "a connection limit of 0"
		case !live.HasPassword && wanted.Password.IsSet():
			why = "no password"
		default:
			r.checkPassword(wanted, live)
		}
		if why != "" {
			r.addFault(newRefusal(fault.LoginDenied, wanted.Name, who+" cannot log in"), who+" has "+why, "",
				advice.Say("to let it log in, ").Run("site.yml").Say("; or, if it is locked out on purpose, set nologin: true"))
		}
	}
}

func (r *report) checkServiceRole(name string, live role) {
	alter := func(how string) advice.Text { // the replicas may be locked out, and cannot confirm the commit
		return psql.Run(r.Host, "SET synchronous_commit TO local", "ALTER ROLE "+name+" "+how)
	}
	f := runner.Finding{Code: fault.ServiceLoginDenied, Object: name, Layer: runner.LayerDatabase}
	const refused = "The cluster's own services use this role, and cannot log in."
	switch isOfMembers := name == pgusers.Replicator || name == pgusers.RewindUser; {
	case isOfMembers && (!live.Login || live.isExpiredIn(0)): // package memberlogin reports that
	case !live.Login:
		r.addFault(f, nameRole(name)+" has NOLOGIN", refused, alter("LOGIN"))
	case live.isExpiredIn(0):
		r.addFault(f, "the password of "+nameRole(name)+" has expired", "It was valid until "+live.expiry()+". "+refused,
			alter("VALID UNTIL 'infinity'"))
	case live.isExpiredIn(expiryNote):
		r.addExpiring(name, live, live.isExpiredIn(expiryFault), alter("VALID UNTIL 'infinity'"))
	}
}

func (r *report) checkPassword(wanted postgres.DatabaseRole, live role) {
	cure := advice.Say("set a later valid_until in the inventory, or nologin: true if the role is no longer needed, and ").
		Run("site.yml")
	if wanted.ValidUntil == "" {
		cure = advice.Say("to keep the password valid, ").
			Add(psql.RunIn(r.Host, "postgres", "ALTER ROLE "+quote.Identifier(wanted.Name)+" VALID UNTIL 'infinity'")).
			Say("; or ").Add(cure)
	}
	switch who := nameRole(wanted.Name); {
	case live.isExpiredIn(0):
		r.addFault(newRefusal(fault.PasswordExpired, wanted.Name, who+" cannot log in"),
			"the password of "+who+" has expired", "It was valid until "+live.expiry()+".", cure)
	case live.isExpiredIn(expiryNote):
		// The inventory may give a person access for a few days.
		isPlanned := wanted.ValidUntil != "" &&
			!slices.ContainsFunc(r.section.Databases, func(d postgres.Database) bool { return d.Owner == wanted.Name })
		r.addExpiring(wanted.Name, live, live.isExpiredIn(expiryFault) && !isPlanned, cure)
	}
}

func (r *report) addExpiring(name string, live role, isFault bool, cure advice.Text) {
	what := "the password of " + nameRole(name) + " expires at " + live.expiry()
	if isFault {
		r.addFault(runner.Finding{Code: fault.PasswordExpiring, Object: name}, what, "", cure)
	} else {
		r.addNote("login", what)
	}
}

func (s state) findDatabase(name string) (database, bool) {
	return lists.Find(s.Databases, func(d database) bool { return d.Name == name })
}

func (r *report) adviseAlterDatabase(name, how string) advice.Text {
	return advice.Say("unless that is wanted, ").
		Add(psql.RunIn(r.Host, "postgres", "ALTER DATABASE "+quote.Identifier(name)+" "+how))
}

const noLimit = "CONNECTION LIMIT -1"

func (r *report) checkDatabases() {
	for _, name := range r.section.DatabaseNames() {
		who := nameDatabase(name)
		f := newRefusal(fault.DatabaseClosed, name, "clients of "+who+" are refused")
		switch live, exists := r.state.findDatabase(name); {
		case !exists:
			r.addNote("login", who+" does not exist; site.yml creates an empty one")
		case live.isInvalid():
			r.addFault(f, who+" is invalid", "DROP DATABASE has not finished, and only a backup has its data.",
				advice.Say("for an empty database, drop it again and ").Run("site.yml"))
		case live.Closed:
			r.addFault(f, who+" allows no connections", "", r.adviseAlterDatabase(name, "ALLOW_CONNECTIONS true"))
		case live.Limit == 0:
			r.addFault(f, who+" has a connection limit of 0", "", r.adviseAlterDatabase(name, noLimit))
		}
	}
	for _, a := range r.state.Denied {
		grant := "GRANT CONNECT ON DATABASE " + quote.Identifier(a.Database) + " TO " + quote.Identifier(a.Role)
		who, where := nameRole(a.Role), nameDatabase(a.Database)
		r.addFault(newRefusal(fault.LoginDenied, a.Role+" in "+a.Database, who+" cannot log in to "+where),
			who+" lacks the CONNECT privilege on "+where, "",
			psql.RunIn(r.Host, "postgres", grant).Say("; or, if that is wanted, revoke connect in the database's grants"))
	}
}

// checkLimits reports the connection limits that are reached on this server. A limit of 1 is meant to be reached: it
// keeps a job from running twice.
func (r *report) checkLimits() {
	for _, wanted := range r.listLogins() {
		if live := r.state.Roles[wanted.Name]; live.Limit > 1 && live.Sessions >= live.Limit && !live.Superuser {
			cure := psql.Sessions{Server: r.Host, Role: wanted.Name}.AdviseEnd().
				Say("; or set a higher connection_limit for the role, and ").Run("site.yml")
			r.addFull(fault.RoleConnectionLimit, wanted.Name, nameRole(wanted.Name), live.Limit, cure)
		}
	}
	for _, name := range r.section.DatabaseNames() {
		if live, _ := r.state.findDatabase(name); live.Limit > 1 && live.Sessions >= live.Limit {
			r.addFullDatabase(live, r.node.TakesWrites())
		}
	}
}

func (r *report) addFull(code fault.Code, name, who string, limit int, cure advice.Text) {
	r.addFault(newRefusal(code, name, "new clients of "+who+" are refused"),
		fmt.Sprintf("%s has reached its connection limit of %d on %s", who, limit, r.Host.Name), "", cure)
}

func (r *report) addFullDatabase(live database, isPrimary bool) {
	cure := advice.Say("raise the limit with ALTER DATABASE on the leader, or end some of the sessions that ").
		Add(psql.Command(r.Host, "SELECT pid, usename, datname, state FROM pg_catalog.pg_stat_activity")).Say(" lists")
	if isPrimary {
		cure = r.adviseAlterDatabase(live.Name, noLimit)
	}
	r.addFull(fault.DatabaseConnectionLimit, live.Name, nameDatabase(live.Name), live.Limit, cure)
}
