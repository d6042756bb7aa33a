package region

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
)

func TestRolesWithoutAPasswordAreNamedAndNeedNoConsent(t *testing.T) {
	const named, remote = "have no password: kiosk. ", "{type: hostssl, address: 10.0.0.0/24, "
	for _, c := range []struct {
		roles, hba string
		isNamed    bool
	}{
		{isNamed: true},
		{roles: "{name: kiosk}", isNamed: true},
		{roles: "{name: kiosk, password: 12345678x}"},
		{hba: remote + "user: kiosk}", isNamed: true},
		{hba: remote + "user: other, method: gss}", isNamed: true},
		{hba: remote + "user: +people, method: gss}"},
		{hba: remote + "method: gss}"},
		{hba: "{type: local, method: peer}", isNamed: true},
		{hba: "{type: local, user: kiosk, method: peer}"},
	} {
		a := newAdopter(t)
		a.roles, a.hba, a.own.Roles = c.roles, c.hba, []census.Role{
			{Name: "kiosk", Password: "none", Attributes: []string{"LOGIN"}},
			{Name: "postgres", Password: "none", Attributes: []string{"LOGIN"}}, {Name: "people", Password: "none"},
		}
		delete(a.given, "checkpoint")
		_, err := a.runStep(t, (*job).checkAdoptionReady)
		if wantRefusal(t, err, "is still running"); strings.Contains(err.Error(), named) != c.isNamed {
			t.Errorf("%+v: %v", c, err)
		}
		a.running, a.given["checkpoint"] = false, "0/3000028"
		steps, err := a.runStep(t, (*job).checkAdoptionReady)
		if wantRefusal(t, err); strings.Contains(strings.Join(steps.Warnings(), "\n"), named) != c.isNamed {
			t.Errorf("%+v: %q", c, steps.Warnings())
		}
	}
}

func TestClientsWithoutTLSAreNamed(t *testing.T) {
	a := newAdopter(t)
	delete(a.given, "checkpoint")
	a.pki, a.plain.Roles = "ca_certificate: x, members: false, required: false", []string{"shop"}
	_, err := a.runStep(t, (*job).checkAdoptionReady)
	if wantRefusal(t, err, "is still running"); strings.Contains(err.Error(), "TLS") {
		t.Errorf("TLS is not required: %v", err)
	}
	a.pki = "ca_certificate: x, members: false, required: true"
	withMD5(a)
	for want, clients := range map[string]standbykit.PlainClients{
		"without TLS: shop. ": a.plain, "GRANT pg_read_all_stats TO replicator;": {IsHidden: true},
	} {
		a.plain = clients
		steps, err := a.runSite(t)
		if wantRefusal(t, err); len(steps.Changed()) > 0 || !strings.Contains(strings.Join(steps.Warnings(), "\n"), want) {
			t.Errorf("want no change and %q:\n%s%q", want, steps, steps.Warnings())
		}
		_, err = a.runStep(t, (*job).checkAdoptionReady)
		wantRefusal(t, err, "is still running", "again on the source", want)
	}
}
