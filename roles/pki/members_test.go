package pki_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net/netip"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/pki"
)

// withMembers adds `members: true` to a section.
func withMembers(section string) string {
	return "{members: true, " + strings.Replace(strings.TrimPrefix(section, "{"), "members: false, ", "", 1)
}

// PostgreSQL's certificate identifies the server, and gives no access to other services.
func TestOnlyMembersCertificatesOpenServices(t *testing.T) {
	public, private := newCA(t)
	c, h := newCluster(withMembers(pkiSection(public, private))), newMachine()
	steps, err := c.Apply(t, "db1", "server", h, false)
	if err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	if h.Content(pki.AuthorityPath) != string(public) {
		t.Error("the members do not know the authority")
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(public)
	for purpose, opens := range map[string]bool{"postgres": false, "pgrun": true} {
		certificate := parseCertificate(t, h.Content(pki.CertificatePath(purpose)))
		_, err := certificate.Verify(x509.VerifyOptions{Roots: trusted, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
		if (err == nil) != opens {
			t.Errorf("%s: as a client: %v", purpose, err)
		}
		if _, err := certificate.Verify(x509.VerifyOptions{Roots: trusted, DNSName: "10.0.0.11"}); err != nil {
			t.Errorf("%s: as a server: %v", purpose, err)
		}
	}
	if s, err := h.Lstat(t.Context(), pki.KeyPath("pgrun")); err != nil || s.Owner != "root" || s.Mode.Perm() != 0o600 {
		t.Errorf("pgrun's key: %+v, %v", s, err)
	}
	for _, role := range []string{"server", "pki"} {
		if steps, err := c.Apply(t, "db1", role, h, false); err != nil || len(steps.Changed()) > 0 {
			t.Errorf("%s again: %v\n%s", role, err, steps)
		}
	}
	if steps, err := c.Apply(t, "lb1", "pki", newMachine(), false); err != nil || len(steps.Changed()) != 4 {
		t.Errorf("balancers ask the members too: %v\n%s", err, steps)
	}
}

// A host that leaves the cluster loses access to etcd, but keeps its server certificates.
func TestADepartingHostLosesItsKeys(t *testing.T) {
	c, h := newCluster(withMembers(pkiSection(newCA(t)))), newMachine()
	if _, err := c.Apply(t, "db1", "server", h, false); err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct{ departs, left string }{{"db2", "postgres pgrun"}, {"db1", "postgres"}, {"db1", "postgres"}} {
		c.Given = map[string]string{"host": x.departs}
		target, _ := c.Target(t, "db1", "pki", h, false)
		if err := c.Action(t, "db1", "pki", "leave").Do(t.Context(), target); err != nil {
			t.Fatal(err)
		}
		var left []string
		for _, purpose := range []string{"postgres", "pgrun"} {
			if h.Content(pki.KeyPath(purpose)) != "" {
				left = append(left, purpose)
			}
		}
		if got := strings.Join(left, " "); got != x.left {
			t.Errorf("%s departs, and db1 has the keys of %s, want %s", x.departs, got, x.left)
		}
	}
}

// A host that runs no service of the cluster gets no key for etcd, and a leftover key is deleted.
func TestAHostInNoGroupHasNoKey(t *testing.T) {
	c, h := newCluster(withMembers(pkiSection(newCA(t)))), newMachine()
	if _, err := c.Apply(t, "lb1", "pki", h, false); err != nil || h.Content(pki.KeyPath("pgrun")) == "" {
		t.Fatalf("a balancer has no key: %v", err)
	}
	c.Hosts[2].Groups = nil
	for run, changes := range []int{1, 0} {
		steps, err := c.Apply(t, "lb1", "pki", h, false)
		if err != nil || len(steps.Changed()) != changes || h.Content(pki.KeyPath("pgrun")) != "" {
			t.Errorf("run %d: %v\n%s", run, err, steps)
		}
	}
}

func TestAddressesOfMembers(t *testing.T) {
	ip := netip.MustParseAddr("10.0.0.11")
	for _, r := range []struct {
		pki.Role
		want string
	}{
		{pki.Role{}, "http://10.0.0.11:2379"},
		{pki.Role{CACertificate: "x", Members: new(false)}, "http://10.0.0.11:2379"},
		{pki.Role{CACertificate: "x", Members: new(true)}, "https://10.0.0.11:2379"},
	} {
		address := r.Address(ip, 2379)
		if address.String() != r.want || (pki.TLS(address).Key != "") != strings.HasPrefix(r.want, "https") {
			t.Errorf("got %s and %+v, want %s", address, pki.TLS(address), r.want)
		}
	}
}

func TestProblemsOfMembers(t *testing.T) {
	public, private := newCA(t)
	mine := pkiSection(public, private)
	check := func(name, host, want string, sections ...string) {
		t.Helper()
		c := newCluster(mine)
		for i, s := range sections {
			c.Hosts[i].Sections = map[string]string{"pki": s}
		}
		if got := strings.Join(c.Validate(t, host, "pki").Lines(), "\n"); !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	check("on all hosts", "db1", "", withMembers(mine), withMembers(mine), withMembers(mine))
	check("not on a balancer", "db1", "problem: members: is true, but the pki section is not the same on lb1",
		withMembers(mine), withMembers(mine))
	check("without an authority", "db1", "problem: members: is true, but there is no CA", "members: true", "members: true",
		"members: true")
}

// Anyone with a certificate from a parent CA could access etcd.
func TestMembersNeedADedicatedCA(t *testing.T) {
	public, private := intermediateCA(t)
	s := withMembers(pkiSection(public, private))
	c := newCluster(s)
	if got := strings.Join(c.Validate(t, "db1", "pki").Lines(), "\n"); !strings.HasPrefix(got,
		"problem: members: needs a dedicated root CA: CN=company signed CN=orders") {
		t.Errorf("got %q", got)
	}
}

// intermediateCA returns a CA that another CA signed.
func intermediateCA(t *testing.T) (certificate, key []byte) {
	t.Helper()
	signer, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	public, key := newCA(t)
	below := parseCertificate(t, string(public))
	der, err := x509.CreateCertificate(rand.Reader, below, &x509.Certificate{Subject: pkix.Name{CommonName: "company"}}, below.PublicKey, signer)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), key
}
