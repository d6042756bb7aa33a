package pgbouncer_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner/roletest"
)

// withRules returns a cluster with the given section postgres, and the name of a pooler's host.
func withRules(t *testing.T, onBalancer bool, section string) (roletest.Cluster, string) {
	t.Helper()
	c := inFront(t, password)
	c.Hosts = c.Hosts[:2]
	c.Hosts[0].Sections["postgres"] = "databases: [{name: a}]\nroles: [{name: etl}, {name: dba, superuser: true}]\n" +
		strings.ReplaceAll(section, "TLS", "type: hostssl, address: 10.0.0.0/8")
	if onBalancer {
		return c, "lb1"
	}
	c.Hosts[0].Groups, c.Hosts[1].Groups = []string{"etcd", "postgres", "poolers"}, []string{"balancers"}
	return c, "db1"
}

const ldapRule = "hba: [{TLS, user: etl, method: ldap, options: {ldapurl: 'ldaps://x/y', ldapsuffix: ''"

func TestARuleWorksOrIsWarnedOf(t *testing.T) {
	for _, x := range []struct {
		onBalancer             bool
		section, line, warning string
	}{
		{false, "hba: [{TLS, user: etl, method: cert}]", "hostssl all etl 10.0.0.0/8 cert", ""},
		{true, "hba: [{TLS, user: etl, method: cert}]", "host all etl 10.2.0.0/16 cert", ""},
		{true, "hba: [{type: hostssl, address: 10.0.0.21, user: etl, method: cert}]", "host all etl 10.2.0.0/16 cert", ""},
		{false, "hba: [{TLS, method: cert}]", "etl 10.0.0.0/8 cert\nhostssl all all 10.0.0.0/8 reject", "only the roles in"},
		{false, "hba: [{TLS, user: dba, method: cert}]", "dba 10.0.0.0/8 reject", "dba is rejected"},
		{false, "hba: [{TLS, options: {clientcert: verify-ca}}]", "all 10.0.0.0/8 reject",
			"on ports 5000, 5001, 5002, 5003, 6432, this rule's clients are rejected: PgBouncer cannot require both"},
		{true, "hba: [{TLS, options: {clientcert: verify-ca}}]", "host all all 10.2.0.0/16 reject",
			"not involved on ports 5000, 5001, 5002, 5003, 5432"},
		{false, "hba: [{TLS, method: pam}]", "all 10.0.0.0/8 reject", "no method pam"},
		{false, "hba: [{TLS, user: etl, method: cert, options: {map: m}}]", "etl 10.0.0.0/8 reject", "the option map"},
		{false, "hba: [{TLS, user: etl, method: cert}]\nparameters: {ssl_crl_file: /x}", "etl 10.0.0.0/8 reject", "ssl_crl"},
		{true, "hba: [{TLS, user: etl, method: cert}, {TLS, user: +staff, options: {clientcert: verify-ca}}]",
			"etl 10.2.0.0/16 reject", "would bypass another rule"},
		{false, "hba: [{TLS, user: +staff}]", "", "is skipped"},
		{false, "hba: [{type: local, method: peer}]", "", "over the server's socket"},
		{false, "hba: [{address: 10.2.0.0/24, method: reject}]", "", "does not apply on ports 5000, 5001, 5002, 5003"},
		{false, "hba: [{address: 10.2.0.0/24}]", "", ""},
		{true, "hba: [{address: 10.9.0.0/24}]", "", "accepts no clients from 10.9.0.0/24"},
		{false, ldapRule + "}}]", "a_ldap etl 10.0.0.0/8 ldap ldapurl=\"ldaps://x/y\"\nhost a_ldap all 0.0.0.0/0 reject",
			"append _ldap"},
		{false, ldapRule + ", ldapbindpasswd: a-long-secret}}]", `ldapbindpasswd="a-long-secret"`, "1.25"},
		{true, ldapRule + ", ldapbindpasswd: a-long-secret}}]", "a_ldap etl 10.2.0.0/16 reject", "its ldapbindpasswd"},
	} {
		c, host := withRules(t, x.onBalancer, x.section)
		server := c.Validate(t, "db1", "postgres").Lines()
		got := strings.Join(append(server, c.Validate(t, host, "pgbouncer").Lines()...), "\n")
		if !strings.Contains(got, x.warning) || strings.Contains(got, "hba[") != (x.warning != "") {
			t.Errorf("%s: %q, want %q", x.section, got, x.warning)
		}
		h := newMachine("1.25.0-1")
		h.Offer(fake.Package{Name: "postgresql-client-17", Version: "17.6-1"})
		steps, err := c.Apply(t, host, "pgbouncer", h, false)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(steps.String(), "PRIVATE KEY") {
			t.Errorf("a key is shown:\n%s", steps)
		}
		if rules := h.Content("/etc/pgbouncer/pg_hba.conf"); !strings.Contains(rules, x.line) {
			t.Errorf("%s: no %q in\n%s", x.section, x.line, rules)
		}
	}
}
