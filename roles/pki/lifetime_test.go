package pki_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func countChanges(t *testing.T, c roletest.Cluster, h *fake.Host) int {
	t.Helper()
	steps, err := c.Apply(t, "db1", "server", h, false)
	if err != nil {
		t.Fatal(err)
	}
	return len(steps.Changed())
}

func listFindings(t *testing.T, c roletest.Cluster, h *fake.Host) []runner.Finding {
	t.Helper()
	s, err := c.Action(t, "db1", "pki", "status").Show(t.Context(), c.Observer(t, "db1", "pki", h))
	if err != nil {
		t.Fatal(err)
	}
	return s.Findings
}

func TestAnotherLifetimeIsAppliedOnce(t *testing.T) {
	certificate, key := newCA(t)
	path := pki.CertificatePath("postgres")
	for _, x := range []struct {
		had, days, changes int
		warns              bool
	}{{365, 1825, 1, true}, {1825, 1825, 0, false}, {365, 825, 1, false}, {1825, 1, 1, false}, {1825, 9000, 1, false}} {
		c, h := newCluster(fmt.Sprintf("{lifetime_days: %d, %s", x.days, pkiSection(certificate, key)[1:])), newMachine()
		countChanges(t, c, h)
		had := time.Duration(x.had) * day
		h.Put(path, agedCertificate(t, h.Content(path), certificate, key, had+time.Hour, had)) // as 0.6.0 issued them
		if steps, _ := c.Apply(t, "db1", "pki", h, true); strings.Contains(fmt.Sprint(steps.Warnings()), "825") != x.warns {
			t.Errorf("%+v: warnings %v", x, steps.Warnings())
		}
		if first, second := countChanges(t, c, h), countChanges(t, c, h); first != x.changes || second != 0 {
			t.Errorf("%+v: %d changes, then %d", x, first, second)
		}
		got := parseCertificate(t, h.Content(path))
		if life := got.NotAfter.Sub(got.NotBefore); x.changes > 0 && life >= time.Duration(x.days)*day {
			t.Errorf("%+v: valid for %s", x, life)
		}
	}
}

func TestShortExternalCertificateIsKept(t *testing.T) {
	c, h := newCluster(signingSection(t, "")), newMachine()
	if first, second := countChanges(t, c, h), countChanges(t, c, h); first == 0 || second != 0 {
		t.Errorf("%d changes, then %d", first, second)
	}
}

func TestExpiryIsReportedAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, h := newCluster(pkiSection(newCA(t))), newMachine()
		countChanges(t, c, h)
		time.Sleep(1450 * day)
		if got := listFindings(t, c, h); len(got) > 0 {
			t.Errorf("over a year ahead: %+v", got)
		}
		time.Sleep(20 * day)
		if got := listFindings(t, c, h); len(got) != 1 || got[0].Code != fault.CertificateExpiring {
			t.Errorf("in the last year: %+v", got)
		}
		time.Sleep(2100 * day) // the CA has 83 days left, and a renewal must not hide that
		countChanges(t, c, h)
		if got := listFindings(t, c, h); len(got) != 1 || !strings.Contains(got[0].String(), "rotate-ca.yml") {
			t.Errorf("before the CA expires: %+v", got)
		}
		time.Sleep(70 * day)
		if countChanges(t, c, h) > 0 {
			t.Error("a certificate that expires with its CA was renewed")
		}
	})
}
