package pgbackrest_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner/roletest"
)

// companyCAChain returns the certificates of an intermediate CA and of its company's root CA.
func companyCAChain(t *testing.T) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	var text string
	root := &x509.Certificate{Subject: pkix.Name{CommonName: "company"}}
	for _, name := range []string{"company", "databases"} {
		c := &x509.Certificate{
			Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(5, 0, 0),
			IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
		}
		der, err := x509.CreateCertificate(rand.Reader, c, root, key.Public(), key)
		if err != nil {
			t.Fatal(err)
		}
		text = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})) + text
	}
	return text
}

// signedBy gives all hosts a pki section.
func signedBy(c roletest.Cluster, section string) roletest.Cluster {
	for _, h := range c.Hosts {
		h.Sections["pki"] = section
	}
	return c
}

// Anyone with a certificate under a company's root CA could impersonate a backup host.
func TestIntermediateCARefusesBackupHost(t *testing.T) {
	below := fmt.Sprintf("ca_certificate: %q, sign_command: [vault]", companyCAChain(t))
	own := newInventory(t, password).Hosts[0].Sections["pki"]
	next := strings.NewReplacer("ca_certificate", "next_certificate", "ca_key", "next_key", ", members: true", "").Replace(strings.Trim(own, "{}"))
	for _, x := range []struct{ pki, section, want string }{
		{own, password, ""},
		{"{" + below + "}", password, "could impersonate backup1"},
		{"{" + below + ", " + next + "}", password, ""}, // rotate-ca.yml is the way out
		{"{" + below + "}", s3("bucket: orders, endpoint: s3.example.com, region: eu, key: k, key_secret: s"), ""},
		{"{" + below + "}", password + "\nshared_folder: /mnt/backup", ""},
	} {
		got := strings.Join(signedBy(newInventory(t, x.section), x.pki).Validate(t, "db1", "pgbackrest").Lines(), "\n")
		if !strings.Contains(got, x.want) || x.want == "" && got != "" {
			t.Errorf("%s: %q, want %q", x.section, got, x.want)
		}
	}
}

// With an intermediate CA, pgBackRest runs no TLS server, and the leader backs up its own data.
func TestIntermediateCABacksUpWithoutServer(t *testing.T) {
	section := fmt.Sprintf("{ca_certificate: %q, sign_command: [vault]}", companyCAChain(t))
	c, h := signedBy(newInventory(t, password+"\nshared_folder: /mnt/backup"), section), newMachine()
	h.SetUnit(modules.Unit{Name: "pgbackrest.service", LoadState: "loaded", ActiveState: "active", UnitFileState: "enabled"})
	if steps, err := c.Apply(t, "db1", "pgbackrest", h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	if text := h.Content("/etc/pgbackrest/pgbackrest.conf"); strings.Contains(text, "tls") || !strings.Contains(text, "pg1-path=") {
		t.Errorf("configuration:\n%s", text)
	}
	if unit, err := h.Unit(t.Context(), "pgbackrest.service"); err != nil || unit.Running() || unit.UnitFileState != "disabled" {
		t.Errorf("%+v, %v", unit, err)
	}
	if steps, err := c.Apply(t, "db1", "pgbackrest", h, false); err != nil || len(steps.Changed()) > 0 {
		t.Errorf("the second run: %v\n%s", err, steps)
	}
}
