package pki_test

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner/roletest"
)

const day = 24 * time.Hour

// agedCertificate returns the same certificate with another lifetime and remaining validity.
func agedCertificate(t *testing.T, text string, certificate, key []byte, life, left time.Duration) string {
	t.Helper()
	by, err := tls.X509KeyPair(certificate, key)
	if err != nil {
		t.Fatal(err)
	}
	c := parseCertificate(t, text)
	c.NotAfter = time.Now().Add(left)
	c.NotBefore = c.NotAfter.Add(-life)
	der, err := x509.CreateCertificate(rand.Reader, c, by.Leaf, c.PublicKey, by.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

// A signing failure fails a run only if the host needs the certificate soon.
func TestFailingCA(t *testing.T) {
	t.Setenv(signs, "1")
	certificate, key := newCA(t)
	for _, x := range []struct {
		name       string
		life, left time.Duration
		another    func(c *roletest.Cluster)
		fails      bool
	}{
		{"a month left of three", 90 * day, 29 * day, nil, false},
		{"three weeks left of three months", 90 * day, 21 * day, nil, true},
		{"a hundred days left of five years", 5 * 365 * day, 100 * day, nil, false},
		{"three months left of five years", 5 * 365 * day, 90 * day, nil, true},
		{"ended", 90 * day, -time.Hour, nil, true},
		{"another name", 90 * day, 29 * day, func(c *roletest.Cluster) { c.Hosts[2].Name = "balancer" }, true},
	} {
		h := newMachine()
		if _, err := newCluster(signingBy(t, certificate, certificate, key, "")).Apply(t, "db1", "server", h,
			false); err != nil {
			t.Fatal(err)
		}
		present := agedCertificate(t, h.Content(pki.CertificatePath("postgres")), certificate, key, x.life, x.left)
		h.Put(pki.CertificatePath("postgres"), present)
		c := newCluster(signingBy(t, certificate, certificate, key, "refused"))
		if x.another != nil {
			x.another(&c)
		}
		if steps, err := c.Apply(t, "db1", "server", h, true); err != nil || len(steps.Changed()) != 1 || len(steps.Warnings()) > 0 {
			t.Errorf("%s: the check: %v\n%s", x.name, err, steps)
		}
		steps, err := c.Apply(t, "db1", "server", h, false)
		if (err != nil) != x.fails || len(steps.Changed()) > 0 || h.Content(pki.CertificatePath("postgres")) != present {
			t.Errorf("%s: %v, want an error: %t\n%s", x.name, err, x.fails, steps)
		}
		want := time.Now().Add(x.left).UTC().Format("expires on "+time.DateOnly) + " "
		if warnings := fmt.Sprint(steps.Warnings()); !x.fails && (!strings.Contains(warnings, want) || !strings.Contains(warnings, "no token for CN=db1")) {
			t.Errorf("%s: %s, want %q", x.name, warnings, want)
		}
	}
}

// The controller accepts one request per certificate. So only one role renews pgrun's own certificate while it is valid
// for long enough, and any role does after that.
func TestOneRoleRenewsPgrunsOwnCertificate(t *testing.T) {
	certificate, key := newCA(t)
	for _, x := range []struct {
		left        time.Duration
		server, pki int // changes
	}{{100 * day, 0, 1}, {30 * day, 1, 0}} {
		c, h := newCluster(withMembers(pkiSection(certificate, key))), newMachine()
		if _, err := c.Apply(t, "db1", "server", h, false); err != nil {
			t.Fatal(err)
		}
		h.Put(pki.CertificatePath("pgrun"), agedCertificate(t, h.Content(pki.CertificatePath("pgrun")), certificate, key,
			365*day, x.left))
		for i, role := range []string{"server", "pki"} {
			if steps, err := c.Apply(t, "db1", role, h, false); err != nil || len(steps.Changed()) != []int{x.server, x.pki}[i] {
				t.Errorf("%s, %s left: %v\n%s", role, x.left, err, steps)
			}
		}
	}
}
