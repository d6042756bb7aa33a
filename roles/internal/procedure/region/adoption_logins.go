package region

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/logins"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// announceLockout needs no consent: the role may be unused, and the client may use TLS once a server offers it.
func (r *adoptionReview) announceLockout(format string, args ...any) {
	r.lockouts = append(r.lockouts, advice.Format(format, args...))
	r.announceChange(format, args...)
}

func (r *adoptionReview) reviewPlainClients() {
	switch clients := r.region.Run.plainClients; {
	case clients.IsHidden:
		r.announceLockout("clients that cannot use TLS will be locked out, because pki.required is set. To have them "+
			"named here, run on the source: GRANT pg_read_all_stats TO %s;", pgusers.Replicator)
	case len(clients.Roles) > 0:
		r.announceLockout("these roles are connected to the source without TLS: %s. Their clients will be locked out "+
			"unless they can use it: check their sslmode, or set pki.required: false and run `pgrun site.yml`",
			census.List(clients.Roles))
	}
}

// reviewPasswords announces that roles with an MD5 password, or with none, will be locked out. It skips the roles whose
// password comes from the inventory.
func (r *adoptionReview) reviewPasswords() {
	managed := []string{pgusers.Superuser, pgusers.Replicator, pgusers.RewindUser, pgusers.Monitor}
	for _, login := range runner.Section[*postgres.Role](r.View).Logins() {
		managed = append(managed, login.Role)
	}
	isManaged := func(name string) bool { return slices.Contains(managed, name) }
	server := "the source"
	if r.isPromoting() {
		server = "the new leader"
	}
	if names := slices.DeleteFunc(r.own.MD5Roles(), isManaged); len(names) > 0 {
		r.announceLoss("these roles will be locked out, because their passwords are stored as md5: %s. To keep them, set "+
			`the same passwords again on %s, in psql: SET password_encryption = 'scram-sha-256'; and then \password ROLE`,
			census.List(names), server)
	}
	if names := slices.DeleteFunc(r.listPasswordless(), isManaged); len(names) > 0 {
		r.announceLockout("these roles will be locked out, because they have no password: %s. If clients use them, give "+
			"them a password in postgres.roles, or a rule with another method in postgres.hba", census.List(names))
	}
}

// listPasswordless returns the login roles that need a password here, and have none.
func (r *adoptionReview) listPasswordless() (names []string) {
	rules := logins.Of(r.View).Rules
	for _, role := range r.own.Roles {
		mayAdmit := func(rule logins.Rule) bool { return canAdmitWithoutPassword(rule, role.Name) }
		if role.Password == "none" && slices.Contains(role.Attributes, "LOGIN") && !slices.ContainsFunc(rules, mayAdmit) {
			names = append(names, role.Name)
		}
	}
	return names
}

// canAdmitWithoutPassword assumes that a group or a pattern matches. A local rule must name the role, since the
// source's clients are not on this host.
func canAdmitWithoutPassword(rule logins.Rule, role string) bool {
	if rule.Method == "scram-sha-256" || rule.Method == "reject" {
		return false
	}
	return slices.ContainsFunc(rule.Users, func(user string) bool {
		return user == role || rule.Type != "local" && (user == "all" || strings.IndexAny(user, "+/") == 0)
	})
}
