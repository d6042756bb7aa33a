package pki_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// A CA may sign for only weeks. Such a certificate is not a fault until site.yml has had time to renew it.
func TestAShortCertificateIsNoFault(t *testing.T) {
	c, h := newCluster(signingSection(t, "")), newMachine()
	if _, err := c.Apply(t, "db1", "server", h, false); err != nil {
		t.Fatal(err)
	}
	s, err := c.Action(t, "db1", "pki", "status").Show(t.Context(), c.Observer(t, "db1", "pki", h))
	if err != nil || len(s.Faults) > 0 {
		t.Errorf("%v, %s", err, strings.Join(s.Faults, "; "))
	}
	end := parseCertificate(t, h.Content(pki.CertificatePath("postgres"))).NotAfter.Format(time.DateOnly)
	want := []runner.Fact{{Name: "certificates", Value: "1"}, {Name: "valid until", Value: end}, {Name: "first to end", Value: "postgres"}}
	if !slices.Equal(s.Facts, want) {
		t.Errorf("facts %v, want %v", s.Facts, want)
	}
}
