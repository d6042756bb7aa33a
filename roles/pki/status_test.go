package pki_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// A CA may sign for only weeks. Such a certificate is not a fault until site.yml has had time to renew it.
func TestAShortCertificateIsNoFault(t *testing.T) {
	c, h := newCluster(signingSection(t, "")), newMachine()
	if _, err := c.Apply(t, "db1", "server", h, false); err != nil {
		t.Fatal(err)
	}
	s, err := c.Action(t, "db1", "pki", "status").Show(t.Context(), c.Observer(t, "db1", "pki", h))
	if err != nil || len(roletest.Faults(s)) > 0 {
		t.Errorf("%v, %s", err, strings.Join(roletest.Faults(s), "; "))
	}
	end := parseCertificate(t, h.Content(pki.CertificatePath("postgres"))).NotAfter
	want := []runner.Fact{
		{Name: "certificates", Value: "1", Values: values.Figure("certificates", 1)},
		{Name: "valid until", Value: end.Format(time.DateOnly), Values: values.Field("valid_until", values.FormatTime(end))},
		{Name: "first to end", Value: "postgres", Values: values.Field("first_to_expire", "postgres")},
	}
	if !reflect.DeepEqual(s.Facts, want) {
		t.Errorf("facts %v, want %v", s.Facts, want)
	}
}

func TestAnExpiredServerCertificateHindersClients(t *testing.T) {
	certificate, key := newCA(t)
	c, h := newCluster(pkiSection(certificate, key)), newMachine()
	if _, err := c.Apply(t, "db1", "server", h, false); err != nil {
		t.Fatal(err)
	}
	path := pki.CertificatePath("postgres")
	for left, want := range map[time.Duration]runner.Ability{day: 0, -day: runner.Writes | runner.Reads} {
		h.Put(path, agedCertificate(t, h.Content(path), certificate, key, 365*day, left))
		s, err := c.Action(t, "db1", "pki", "status").Show(t.Context(), c.Observer(t, "db1", "pki", h))
		if err != nil {
			t.Fatal(err)
		}
		if len(s.Findings) != 1 || s.Findings[0].Hinders != want {
			t.Errorf("%s left: %+v", left, s.Findings)
		}
	}
}

func TestStatusNamesAnUnfinishedRotation(t *testing.T) {
	r := newRotation(t, 0)
	for _, step := range []struct {
		action       string
		isUnfinished bool
	}{{"replaceable", false}, {"introduce", true}, {"sign", true}, {"forget", false}} {
		r.run(t, step.action)
		s, err := r.Action(t, "db1", "pki", "status").Show(t.Context(), r.Observer(t, "db1", "pki", r.host))
		isNamed := slices.ContainsFunc(s.Findings, func(f runner.Finding) bool { return f.Code == fault.RotationUnfinished })
		if err != nil || isNamed != step.isUnfinished {
			t.Errorf("after %s: %v, %v", step.action, err, s.Findings)
		}
	}
}
