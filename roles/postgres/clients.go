package postgres

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/roles/internal/logins"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// loginPolicy returns what poolers must know to apply postgres.hba.
func (r *Role) loginPolicy() logins.Policy {
	if len(r.HBA) == 0 {
		return logins.Policy{}
	}
	p := logins.Policy{
		ClientCA: string(r.ClientCA), Privileged: []string{pgusers.Superuser, pgusers.Replicator, pgusers.RewindUser,
			pgusers.Probe, pgusers.Monitor, "pgbouncer"},
	}
	for _, rule := range r.HBA {
		network, _ := parseNetwork(rule.Address) // Validate reports an invalid one
		p.Rules = append(p.Rules, logins.Rule{
			Type: rule.connectionType(), Databases: splitNames(rule.Database), Users: splitNames(rule.User),
			Network: network, Method: rule.authMethod(), Options: rule.Options.Others,
			HasBindPassword: rule.Options.LDAPBindPassword.IsSet(), IsDirectOnly: rule.DirectOnly,
		})
	}
	for _, role := range r.Roles {
		switch {
		case role.Superuser || role.Replication:
			p.Privileged = append(p.Privileged, role.Name)
		case !role.NoLogin && role.State != "absent":
			p.Roles = append(p.Roles, role.Name)
		}
	}
	set, _ := r.Settings()
	for _, name := range []string{"ssl_ca_file", "ssl_crl_file", "ssl_crl_dir", "ident_file"} {
		if set[name] != "" {
			p.OwnSetting = name
		}
	}
	return p
}

// splitNames returns the names in a rule's database or user field.
func splitNames(list string) []string {
	names := strings.Split(cmp.Or(list, "all"), ",")
	for i, name := range names {
		names[i] = strings.TrimSpace(name)
	}
	return names
}

// validateLogins warns of rules that lack what they depend on, or that do not work on every port.
func (r *Role) validateLogins(v *runner.View) {
	if r.ClientCA != "" && !isCertificateBundle(string(r.ClientCA)) {
		v.Problem("client_ca", "must be certificates in PEM and nothing else, as in `client_ca: !file clients.crt`")
	}
	if r.ClientCA != "" && r.trustsClusterCA(runner.Section[*pki.Role](v)) {
		v.Warning("client_ca", "has the cluster's own CA, whose client certificates also open etcd: give the clients "+
			"certificates from another CA, and then replace the cluster's")
	}
	policy := r.loginPolicy()
	for i, rule := range policy.Rules {
		if why := r.explainMissingTLS(v, rule); why != "" {
			v.Warning(fmt.Sprintf("hba[%d]", i), "%s", why)
		}
		if name := rule.Options["map"]; name != "" {
			v.Warning(fmt.Sprintf("hba[%d]", i), "works on no port unless you keep the map %q in pg_ident.conf on every "+
				"database host: pgrun does not write it", name)
		}
	}
	policy.WarnOfPorts(v)
}

func (r *Role) trustsClusterCA(ca *pki.Role) bool {
	return ca.Between() && strings.Contains(string(r.ClientCA), strings.TrimSpace(string(ca.CACertificate)))
}

// explainMissingTLS returns what a rule of type hostssl lacks, or "".
func (r *Role) explainMissingTLS(v *runner.View, rule logins.Rule) string {
	if rule.Type != "hostssl" || rule.Method == "reject" {
		return ""
	}
	set, _ := r.Settings()
	switch ca := runner.Section[*pki.Role](v); {
	case set["ssl"] == "off", set["ssl"] == "" && !ca.On():
		return "works on no port, because PostgreSQL has no TLS: it needs the section pki (`pgrun init --ca` creates a CA)"
	case !rule.NeedsCA(), r.ClientCA != "", set["ssl_ca_file"] != "":
		return ""
	case !ca.On():
		return "works on no port, because no CA verifies the clients' certificates: set postgres.client_ca"
	}
	return ""
}

// refuseOpenAccess refuses rules that give a client more than they seem to.
func (r *Role) refuseOpenAccess(v *runner.View) error {
	policy, ca := r.loginPolicy(), runner.Section[*pki.Role](v)
	bypasses := policy.RefuseBypasses(v, ca.RequiresTLS())
	if set, _ := r.Settings(); !policy.NeedsCA() || !ca.Between() || r.ClientCA != "" || set["ssl_ca_file"] != "" {
		return bypasses
	}
	refusal := runner.Refusing("postgres.hba accepts client certificates, but postgres.client_ca is not set").
		Because("a certificate from the cluster's own CA also opens etcd, and so gives control of the cluster").
		Next("sign the clients' certificates with another CA, and set `postgres: {client_ca: !file clients.crt}`").
		Next("or, while clients still have certificates from the cluster's CA, put both CAs into that file. " +
			"Afterwards replace the cluster's CA with rotate-ca.yml")
	return errors.Join(bypasses, override.Choice{Refusal: refusal})
}

// isCertificateBundle reports whether text has at least one PEM block, and all are certificates. PostgreSQL does not
// start with a damaged one.
func isCertificateBundle(text string) bool {
	count := 0
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			return false
		}
		count++
	}
	return count > 0 && count == strings.Count(text, "-----BEGIN")
}
