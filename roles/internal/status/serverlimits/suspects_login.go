package serverlimits

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/psql"
	"github.com/pgrun/pgrun/roles/postgres"
)

const (
	tooManyConnections = "53300"
	// minInsistent is more errors than a person makes, or a job that starts once a minute. From then on a state counts
	// that is often meant, such as NOLOGIN or a connection limit of 1.
	minInsistent = 12
)

// login is the role and the database of a refused login. Both are zero if one of them does not exist.
type login struct {
	Role     role
	Database database
}

const readLogin = `WITH client AS (SELECT datid, usesysid FROM (` + member.SelectBackends + `) b
  WHERE is_client AND pid OPERATOR(pg_catalog.<>) pg_catalog.pg_backend_pid())
SELECT coalesce((SELECT pg_catalog.json_build_object(
  'role', pg_catalog.json_build_object('login', rolcanlogin, 'superuser', rolsuper, 'limit', rolconnlimit,
    'haspassword', rolpassword IS NOT NULL, 'expires', CASE WHEN rolvaliduntil OPERATOR(pg_catalog.<) 'infinity'
      THEN extract(epoch FROM greatest(rolvaliduntil, 'epoch'))::pg_catalog.int8 END,
    'sessions', (SELECT pg_catalog.count(*) FROM client WHERE usesysid OPERATOR(pg_catalog.=) a.oid)),
  'database', pg_catalog.json_build_object('name', datname, 'closed', NOT datallowconn, 'limit', datconnlimit,
    'sessions', (SELECT pg_catalog.count(*) FROM client WHERE datid OPERATOR(pg_catalog.=) d.oid)))
  FROM pg_catalog.pg_authid a, pg_catalog.pg_database d
  WHERE rolname OPERATOR(pg_catalog.=) :'role' AND datname OPERATOR(pg_catalog.=) :'database' AND NOT datistemplate),
  '{}');
`

// examineLogin adds what checkLogins, checkDatabases and checkLimits leave out: the roles and databases that are not in
// the inventory, and a limit of 1.
func (x *examination) examineLogin(ctx context.Context) {
	if x.suspect.State != tooManyConnections && x.suspect.Count < minInsistent {
		return
	}
	switch live, _ := query[login](ctx, x.Observer, "postgres", readLogin, x.bindSuspect()); {
	case live.Database.Name == "":
	case x.suspect.State != tooManyConnections:
		x.checkDenial(live)
	case !live.Role.Superuser:
		x.checkSuspectLimits(live)
	}
}

func (x *examination) isRoleListed() bool {
	return slices.ContainsFunc(x.section.Roles, func(r postgres.DatabaseRole) bool { return r.Name == x.suspect.Role })
}

func (x *examination) adviseAlterRole(how string) advice.Text {
	return psql.RunIn(x.Host, "postgres", "ALTER ROLE "+quote.ShownIdentifier(x.suspect.Role)+" "+how)
}

func (x *examination) checkDenial(live login) {
	name, who, where := x.suspect.Role, nameRole(x.suspect.Role), nameDatabase(live.Database.Name)
	admit := func(how string) advice.Text {
		return advice.Say("to let it log in, ").Add(x.adviseAlterRole(how)).
			Say("; or, if it is locked out on purpose, add it to postgres.roles with nologin: true")
	}
	switch state := x.suspect.State; {
	case state == "55000" && live.Database.Closed:
		x.addFault(newRefusal(fault.DatabaseClosed, live.Database.Name, "clients of "+where+" are refused"),
			where+" allows no connections", "", x.adviseAlterDatabase(live.Database.Name, "ALLOW_CONNECTIONS true"))
	case x.isRoleListed():
	case state == "28000" && !live.Role.Login && live.Role.HasPassword:
		x.addFault(newRefusal(fault.LoginDenied, name, who+" cannot log in"), who+" has NOLOGIN", "", admit("LOGIN"))
	case state == "28P01" && live.Role.isExpiredIn(0):
		x.addFault(newRefusal(fault.PasswordExpired, name, who+" cannot log in"), "the password of "+who+" has expired",
			"It was valid until "+live.Role.expiry()+".", admit("VALID UNTIL 'infinity'"))
	}
}

func (x *examination) checkSuspectLimits(live login) {
	isReached := func(limit, sessions int, isListed bool) bool {
		if limit < 0 || sessions < limit || limit == 0 && isListed { // the last has a fault of its own
			return false
		}
		return limit > 1 || x.suspect.Count >= minInsistent
	}
	if name := x.suspect.Role; isReached(live.Role.Limit, live.Role.Sessions, x.isRoleListed()) {
		x.addFull(fault.RoleConnectionLimit, name, nameRole(name), live.Role.Limit, x.adviseRoleLimit(live.Role))
	}
	if d := live.Database; isReached(d.Limit, d.Sessions, slices.Contains(x.section.DatabaseNames(), d.Name)) {
		x.addFullDatabase(d, x.isPrimary)
	}
}

func (x *examination) adviseRoleLimit(live role) (cure advice.Text) {
	if live.Limit > 0 {
		cure = psql.Sessions{Server: x.Host, Role: x.suspect.Role}.AdviseEnd().Say("; or, ")
	}
	switch cure = cure.Say("to allow more, "); {
	case x.isRoleListed():
		return cure.Say("set a higher connection_limit for the role, and ").Run("site.yml")
	case x.isPrimary:
		return cure.Add(x.adviseAlterRole(noLimit))
	}
	return cure.Say("use ALTER ROLE on the leader")
}
