package pgbouncer

import (
	"context"
	"fmt"
	"net/netip"
	"reflect"
	"slices"

	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/logins"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const (
	clientCAPath = "/etc/pgbouncer/clients.crt"
	// With this certificate and key, a pooler on a balancer vouches for clients that showed it a certificate.
	loginCertPath = "/etc/pgbouncer/login.crt"
	loginKeyPath  = "/etc/pgbouncer/login.key"
	// minLDAPVersion is the first version of PgBouncer with the method ldap.
	minLDAPVersion = "1.25"
)

// poolerPolicy returns the rules of postgres.hba as this pooler applies them.
func poolerPolicy(v *runner.View) logins.Pooler {
	p := logins.Of(v).PoolerOn(v.Host)
	if !p.OnBalancer || len(p.Rules) == 0 {
		return p
	}
	for _, network := range clientNetworks(v) {
		p.Sources = append(p.Sources, network.Masked())
	}
	for _, host := range logins.InsideHosts(v) {
		p.Sources = append(p.Sources, netip.PrefixFrom(host.Address, host.Address.BitLen()))
	}
	p.Sources = append(p.Sources, netip.MustParsePrefix("127.0.0.0/8"))
	return p
}

// loginSettings are the values in pgbouncer.ini that follow from postgres.hba. Those that no rule needs are empty.
type loginSettings struct {
	ClientCA         string
	Certificate, Key string
	LDAPDatabases    []string
	LDAPServer       string
	// LDAPGuard is the connect_query of LDAPDatabases.
	LDAPGuard string
}

// endIfPrivileged ends the session of a superuser or a replication role, before PgBouncer gives it to a client. For
// LDAP, PgBouncer skips auth_query, which rejects them otherwise. It ignores a mere error of a connect_query. A role's
// own setting of "role" could take away the right to end the session.
const endIfPrivileged = "SET LOCAL ROLE NONE; SELECT pg_catalog.pg_terminate_backend(pg_catalog.pg_backend_pid()) " +
	"FROM pg_catalog.pg_roles WHERE rolname OPERATOR(pg_catalog.=) SESSION_USER AND (rolsuper OR rolreplication)"

func buildLoginSettings(v *runner.View) loginSettings {
	p := poolerPolicy(v)
	s := loginSettings{LDAPDatabases: ldapDatabases(v), LDAPServer: serverConninfo(v), LDAPGuard: endIfPrivileged}
	if !p.OnBalancer { // over TCP the server applies its own ldap rule
		s.LDAPServer = fmt.Sprintf("host=%s port=%d", v.Host.Address, runner.Section[*postgres.Role](v).Port)
	}
	if !p.CanVouch() {
		return s
	}
	s.ClientCA = pki.AuthorityPath
	if p.ClientCA != "" {
		s.ClientCA = clientCAPath
	}
	if p.OnBalancer {
		s.Certificate, s.Key = loginCertPath, loginKeyPath
	}
	return s
}

// loginFiles returns the steps that write the files which [loginSettings] name.
func (r *Role) loginFiles(v *runner.View) ([]modules.Module, error) {
	var files []modules.Module
	s := buildLoginSettings(v)
	if s.ClientCA == clientCAPath {
		files = append(files, modules.File{Path: s.ClientCA, Content: logins.Of(v).ClientCA, Attributes: privateAttributes()})
	}
	if s.Key == "" {
		return files, nil
	}
	certificate, key, err := logins.DeriveCertificate(v.Cluster, r.Password)
	if err != nil {
		return nil, err
	}
	return append(files,
		withoutDiff(modules.File{Path: s.Key, Content: key, Attributes: privateAttributes()}),
		withoutDiff(modules.File{Path: s.Certificate, Content: certificate, Attributes: privateAttributes()})), nil
}

// withoutDiff keeps a file's content out of --diff.
func withoutDiff(file modules.File) modules.Module {
	return modules.Func{Name: file.String(), Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		change, err := file.Check(ctx, r)
		if change != nil {
			change.Before, change.After = nil, nil
		}
		return change, err
	}}
}

// ldapDatabases returns the databases that the pooler also offers under a name for LDAP users.
func ldapDatabases(v *runner.View) []string {
	p, listed := logins.Of(v).PoolerOn(v.Host), listedDatabases(v)
	var names []string
	for _, name := range listed {
		for i := range p.Rules {
			if p.HasLDAP(i, name) && !slices.Contains(listed, name+logins.LDAPSuffix) {
				names = append(names, name)
				break
			}
		}
	}
	return names
}

// ldapPorts returns the ports of the LDAP servers that the pooler queries.
func ldapPorts(v *runner.View) []uint16 {
	if len(ldapDatabases(v)) == 0 {
		return nil
	}
	return logins.Of(v).LDAPPorts()
}

// lookupConninfo is [serverConninfo] for a database whose clients' passwords are looked up. Where some databases use
// LDAP, the others name auth_user one by one: set globally, it would turn LDAP off.
func lookupConninfo(v *runner.View) string {
	if len(ldapDatabases(v)) > 0 {
		return serverConninfo(v) + " auth_user=" + Name
	}
	return serverConninfo(v)
}

// ownRule returns rule i of postgres.hba in this host's own variables. Unlike the published rule, it has the secrets.
func ownRule(v *runner.View, i int) postgres.Rule {
	if rules := runner.Section[*postgres.Role](v).HBA; i < len(rules) {
		return rules[i]
	}
	return postgres.Rule{}
}

// ruleLines returns the pooler's HBA lines for postgres.hba.
func ruleLines(v *runner.View) []string {
	var lines []string
	p := poolerPolicy(v)
	for _, name := range ldapDatabases(v) {
		lines = append(lines, p.LDAPLines(name, func(i int) string {
			return ownRule(v, i).Options.LDAPBindPassword.Reveal()
		})...)
	}
	// Rules in a balancer's own variables replace the server's, unless the server relies on the pooler's checks.
	if own := ownPolicy(v); p.OnBalancer && len(own.Rules) > 0 && !p.CanVouch() {
		p = logins.Pooler{Policy: own}
	}
	return append(lines, p.Lines()...)
}

// ownPolicy returns postgres.hba as this host's own variables have it.
func ownPolicy(v *runner.View) logins.Policy {
	if holder, ok := runner.Section[*postgres.Role](v).Publish(v).(logins.Holder); ok {
		return holder.LoginPolicy()
	}
	return logins.Policy{}
}

// validateRules reports what only the pooler's host can know. The postgres role warns of the other limits.
func validateRules(v *runner.View) {
	own, p := ownPolicy(v), poolerPolicy(v)
	if len(own.Rules) > 0 && p.CanVouch() && !reflect.DeepEqual(own.Rules, p.Rules) {
		v.Warning("", "postgres.hba of %s is ignored: with certificate logins, its PgBouncer must apply the rules of the "+
			"database hosts", v.Host.Name)
	}
	for i, rule := range own.Rules {
		if rule.IsUnenforceable() {
			v.Problem("", "postgres.hba[%d] rejects a group or a regular expression, but PgBouncer supports neither: "+
				"list the roles and databases by name, or take %s out of the group poolers", i, v.Host.Name)
		}
	}
	for i, rule := range p.Rules {
		if rule.HasBindPassword && !ownRule(v, i).Options.LDAPBindPassword.IsSet() {
			v.Warning("", "on %s, the clients of postgres.hba[%d] are rejected: %s does not have its ldapbindpasswd, so set "+
				"postgres.hba for the group \"all\"", logins.PooledPorts(v, v.Host), i, v.Host.Name)
		}
	}
}

// warnOfOldLDAP warns of each ldap rule if the installed version cannot apply it.
func warnOfOldLDAP(ctx context.Context, t *runner.Target) error {
	if len(ldapDatabases(t.View)) == 0 {
		return nil
	}
	version, err := apt.InstalledVersion(ctx, t, Name)
	if err != nil {
		return err
	}
	for i, rule := range logins.Of(t.View).Rules {
		if rule.Method == "ldap" && versions.Older(version, minLDAPVersion) {
			t.Warn("on %s, the clients of postgres.hba[%d] are rejected: PgBouncer is %s, and LDAP needs %s or later",
				logins.PooledPorts(t.View, t.Host), i, version, minLDAPVersion)
		}
	}
	return nil
}
