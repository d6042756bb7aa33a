package logins

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
)

func TestAPoolerVouchesOnlyForOrdinaryRoles(t *testing.T) {
	p := Pooler{TLS: true, Address: netip.MustParseAddr("10.0.0.21"), Policy: Policy{
		Roles: []string{"etl", "/.*", "all"}, Privileged: []string{"dba"},
		Rules: []Rule{{Type: "hostssl", Databases: []string{"a"}, Users: []string{"all", "dba"}, Method: cert,
			Network: netip.MustParsePrefix("10.0.0.0/8")}},
	}}
	for onBalancer, want := range map[bool]string{
		false: `local a etl peer map=pgrun_pooler; pgrun_pooler "pgbouncer" "etl"`,
		true: `hostssl a etl 10.0.0.21/32 cert map=pgrun_pooler; pgrun_pooler "etl" "etl"; ` +
			`pgrun_pooler "pgrun pooler" "etl"`,
	} {
		p.OnBalancer = onBalancer
		s := Server{p}
		if got := strings.Join(slices.Concat(s.LinesBefore(0), s.SocketLines(), s.IdentLines()), "; "); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestTheServerRejectsAGroupWhoseCertificatesThePoolerWouldSkip(t *testing.T) {
	s := Server{{TLS: true, Policy: Policy{Rules: []Rule{{Type: "hostssl", Databases: []string{all},
		Users: []string{"+staff"}, Method: scram, Options: Options{"clientcert": "verify-ca"}}}}}}
	if got := s.SocketLines(); !slices.Equal(got, []string{"local all +staff reject"}) {
		t.Error(got)
	}
}

func TestTheCertificateFollowsFromThePassword(t *testing.T) {
	derive := func(password string) string {
		certificate, _, err := DeriveCertificate("orders", config.NewSecret(password))
		if (err != nil) != (password == "") {
			t.Errorf("%q: %v", password, err)
		}
		return certificate
	}
	if first := derive("one"); first != derive("one") || first == derive("two") || derive("") != "" {
		t.Error(first)
	}
}
