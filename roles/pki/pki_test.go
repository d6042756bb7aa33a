package pki_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// server is a role whose service presents a certificate.
type server struct{}

func (*server) Validate(*runner.View) {}

func (*server) Apply(ctx context.Context, t *runner.Target) error {
	return pki.Ensure(ctx, t, "server")
}

func (*server) Claims(*runner.View) runner.Claims {
	return runner.Claims{
		Doors:        []runner.Door{{Purpose: runner.DoorServer}},
		Certificates: []runner.Certificate{{Purpose: "postgres", Owner: "postgres", Through: runner.DoorWrites}},
	}
}

// endpointRole is a role of the balancers.
type endpointRole struct{}

func (*endpointRole) Validate(*runner.View) {}

func (*endpointRole) Apply(context.Context, *runner.Target) error { return nil }

func (*endpointRole) Claims(v *runner.View) runner.Claims {
	return runner.Claims{Doors: []runner.Door{{Purpose: runner.DoorWrites, Address: v.Host.Address.Next(), Port: 5000}}}
}

func pkiSection(certificate, key []byte) string {
	return "{names: [pg.example.com, 192.0.2.1], ca_certificate: " + strconv.Quote(string(certificate)) +
		", ca_key: " + strconv.Quote(string(key)) + ", members: false, required: false}"
}

func newCluster(section string) roletest.Cluster {
	c := roletest.Cluster{Registry: runner.Registry{
		{Name: "pki", New: pki.New},
		{Name: "server", Group: "postgres", New: func() runner.Role { return &server{} }, Reads: []string{"pki"}},
		{Name: "door", Group: "balancers", New: func() runner.Role { return &endpointRole{} }},
	}}
	for _, h := range []roletest.Host{
		{Name: "db1", Address: "10.0.0.11", Groups: []string{"postgres"}},
		{Name: "db2", Address: "10.0.0.12", Groups: []string{"postgres"}},
		{Name: "lb1", Address: "10.0.0.20", Groups: []string{"balancers"}},
	} {
		h.Sections = map[string]string{"pki": section}
		c.Hosts = append(c.Hosts, h)
	}
	return c
}

func newCA(t *testing.T) (certificate, key []byte) {
	t.Helper()
	certificate, key, err := pki.NewAuthority("orders")
	if err != nil {
		t.Fatal(err)
	}
	return certificate, key
}

func newMachine() *fake.Host {
	h := fake.New()
	h.Put("/etc/passwd", "root:x:0:0:root:/root:/bin/bash\npostgres:x:100:100::/:/bin/bash\n")
	h.Put("/etc/group", "root:x:0:\npostgres:x:100:\n")
	return h
}

func parseCertificate(t *testing.T, text string) *x509.Certificate {
	t.Helper()
	block, _ := pem.Decode([]byte(text))
	if block == nil {
		t.Fatalf("no certificate: %q", text)
	}
	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// A host gets a certificate that clients accept, keeps it, and has it renewed with the same key when that is due.
func TestCertificateOfAHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		certificate, key := newCA(t)
		c, h := newCluster(pkiSection(certificate, key)), newMachine()
		var golden strings.Builder
		apply := func(what string, check bool) {
			t.Helper()
			steps, err := c.Apply(t, "db1", "server", h, check)
			if err != nil {
				t.Fatalf("%s: %v\n%s", what, err, steps)
			}
			golden.WriteString("# " + what + "\n" + steps.String())
		}
		apply("check", true)
		if h.Content(pki.KeyPath("postgres"))+h.Content(pki.CertificatePath("postgres")) != "" {
			t.Error("the check wrote something")
		}
		apply("first run", false)
		private := h.Content(pki.KeyPath("postgres"))
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(certificate)
		for _, name := range []string{"db1", "10.0.0.11", "lb1", "10.0.0.20", "10.0.0.21", "pg.example.com", "192.0.2.1"} {
			if _, err := parseCertificate(t, h.Content(pki.CertificatePath("postgres"))).Verify(x509.VerifyOptions{Roots: roots,
				DNSName: name}); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		apply("second run", false)
		time.Sleep(1214 * 24 * time.Hour)
		apply("after 40 months", false)
		time.Sleep(5 * 24 * time.Hour)
		apply("in the last third", false)
		apply("after that", false)
		c.Hosts[2].Name = "balancer"
		apply("another name", false)
		c.Hosts = c.Hosts[:2]
		apply("a name less", false)
		if h.Content(pki.KeyPath("postgres")) != private {
			t.Error("a renewal changed the key, so the service could have found two files that do not fit")
		}
		c.Hosts[0].Sections = map[string]string{"pki": pkiSection(newCA(t))}
		h.Delete(pki.AuthorityPath) // the host was down meanwhile
		apply("another authority", false)
		roletest.Golden(t, "apply", golden.String())
		if strings.Contains(golden.String(), "PRIVATE") {
			t.Error("a step shows the key")
		}
	})
}

// A clock that was ahead made a certificate that nobody accepts today.
func TestNotYetValidCertificateIsReplaced(t *testing.T) {
	var certificate, key []byte
	h := newMachine()
	for _, ahead := range []time.Duration{48 * time.Hour, 0} { // each bubble begins at the same time
		synctest.Test(t, func(t *testing.T) {
			if certificate == nil {
				certificate, key = newCA(t)
			}
			time.Sleep(ahead)
			if steps, err := newCluster(pkiSection(certificate, key)).Apply(t, "db1", "server", h, false); err != nil {
				t.Fatalf("%v\n%s", err, steps)
			}
			if c := parseCertificate(t, h.Content(pki.CertificatePath("postgres"))); time.Now().Before(c.NotBefore) {
				t.Errorf("it is valid from %s, and it is %s", c.NotBefore, time.Now())
			}
		})
	}
}

func newRequest(t *testing.T, template x509.CertificateRequest, key any) []byte {
	t.Helper()
	der, err := x509.CreateCertificateRequest(rand.Reader, &template, key)
	if err != nil {
		t.Fatal(err)
	}
	return der
}

// A hostile host's request is refused unless it has only the host's own names.
func TestSignRefuses(t *testing.T) {
	certificate, key := newCA(t)
	c := newCluster(pkiSection(certificate, key))
	good, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	long, _ := ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	other, _ := rsa.GenerateKey(rand.Reader, 2048)
	forged := newRequest(t, x509.CertificateRequest{}, good)
	forged[len(forged)-1] ^= 1
	for name, x := range map[string]struct {
		purpose string
		request []byte
		want    string
	}{
		"nothing but the key": {"postgres", newRequest(t, x509.CertificateRequest{}, good), ""},
		"its own names": {"postgres", newRequest(t, x509.CertificateRequest{DNSNames: []string{"db1"},
			IPAddresses: []net.IP{net.IPv4(10, 0, 0, 20)}}, good), ""},
		"another's name": {"postgres", newRequest(t, x509.CertificateRequest{DNSNames: []string{"db1", "db2"}}, good),
			`the name "db2"`},
		"another's address": {"postgres", newRequest(t,
			x509.CertificateRequest{IPAddresses: []net.IP{net.IPv4(10, 0, 0, 12)}}, good), "the address 10.0.0.12"},
		"another's subject": {"postgres", newRequest(t, x509.CertificateRequest{Subject: pkix.Name{CommonName: "db2"}},
			good), `the name "db2"`},
		"all names": {"postgres", newRequest(t, x509.CertificateRequest{DNSNames: []string{"*"}}, good),
			`the name "*"`},
		"an e-mail address": {"postgres", newRequest(t, x509.CertificateRequest{EmailAddresses: []string{"a@b"}}, good),
			"not host names or addresses"},
		"a URI": {"postgres", newRequest(t,
			x509.CertificateRequest{URIs: []*url.URL{{Scheme: "spiffe", Host: "x"}}}, good), "not host names or addresses"},
		"another purpose": {"etcd", newRequest(t, x509.CertificateRequest{}, good),
			`no role of db1 needs a certificate named "etcd"`},
		"another's key": {"postgres", forged, "signature"},
		"a long key":    {"postgres", newRequest(t, x509.CertificateRequest{}, long), "kind"},
		"an RSA key":    {"postgres", newRequest(t, x509.CertificateRequest{}, other), "kind"},
		"garbage":       {"postgres", []byte("\x30\x82\xff\xff"), "not a certificate request"},
		"nothing":       {"postgres", nil, "not a certificate request"},
	} {
		view, _ := c.View(t, "db1", "pki")
		text, err := c.Role(t, "db1", "pki").(*pki.Role).Sign(t.Context(), view, runner.SigningRequest{Purpose: x.purpose, Request: x.request})
		if x.want != "" {
			if err == nil || !strings.Contains(err.Error(), x.want) {
				t.Errorf("%s: %v, want %q", name, err, x.want)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		got := parseCertificate(t, string(text))
		if !slices.Equal(got.DNSNames, []string{"db1", "lb1", "pg.example.com"}) || len(got.IPAddresses) != 4 || got.IsCA ||
			time.Until(got.NotAfter) > 1825*24*time.Hour {
			t.Errorf("%s: %v %v, %v", name, got.DNSNames, got.IPAddresses, got.NotAfter)
		}
	}
}

// The request has the CA flag, which is not copied.
func TestSignNeverIssuesACA(t *testing.T) {
	c := newCluster(pkiSection(newCA(t)))
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	extension := pkix.Extension{Id: []int{2, 5, 29, 19}, Critical: true, Value: []byte{0x30, 3, 1, 1, 0xff}}
	view, _ := c.View(t, "db1", "pki")
	text, err := c.Role(t, "db1", "pki").(*pki.Role).Sign(t.Context(), view, runner.SigningRequest{
		Purpose: "postgres", Request: newRequest(t, x509.CertificateRequest{ExtraExtensions: []pkix.Extension{extension}},
			key),
	})
	if err != nil {
		t.Fatal(err)
	}
	if got := parseCertificate(t, string(text)); got.IsCA || got.KeyUsage&x509.KeyUsageCertSign != 0 {
		t.Error("it is an authority")
	}
}
