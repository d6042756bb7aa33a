package pki_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// signs is the environment variable that makes the test binary act as a signing program.
const signs = "PGRUN_TEST_SIGNS"

func TestMain(m *testing.M) {
	if os.Getenv(signs) == "" {
		os.Exit(m.Run())
	}
	if err := signRequest(os.Args[1], os.Args[2], os.Args[3]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// signRequest signs what it reads, with a fault if one is asked for.
func signRequest(certificate, key, fault string) error {
	pair, err := tls.LoadX509KeyPair(certificate, key)
	if err != nil {
		return err
	}
	text, err := io.ReadAll(os.Stdin)
	if err != nil {
		return err
	}
	block, _ := pem.Decode(text)
	request, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil {
		return err
	}
	c := &x509.Certificate{
		Subject: request.Subject, DNSNames: request.DNSNames, IPAddresses: request.IPAddresses,
		NotBefore: time.Now().Add(-time.Minute), NotAfter: time.Now().Add(90 * 24 * time.Hour),
		BasicConstraintsValid: true,
	}
	for _, e := range request.Extensions { // as openssl does with copy_extensions
		if e.Id.String() == "2.5.29.37" {
			c.ExtraExtensions = append(c.ExtraExtensions, e)
		}
	}
	public := request.PublicKey
	switch fault {
	case "name":
		c.DNSNames = c.DNSNames[1:]
	case "expired":
		c.NotAfter = time.Now().Add(-time.Second)
	case "use":
		c.ExtraExtensions, c.ExtKeyUsage = nil, []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	case "both uses":
		c.ExtraExtensions, c.ExtKeyUsage = nil, []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth}
	case "authority":
		c.IsCA = true
	case "key":
		other, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		public = other.Public()
	case "text":
		fmt.Println("signed")
		return nil
	case "refused":
		return fmt.Errorf("no token for %s", request.Subject)
	}
	der, err := x509.CreateCertificate(rand.Reader, c, pair.Leaf, public, pair.PrivateKey)
	if err != nil {
		return err
	}
	text = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	_, err = os.Stdout.Write(text[:len(text)-1]) // as Vault's client does
	return err
}

// signingSection returns a section pki that signs with a program.
func signingSection(t *testing.T, fault string) string {
	t.Helper()
	certificate, key := newCA(t)
	t.Setenv(signs, "1")
	return signingBy(t, certificate, certificate, key, fault)
}

func signingBy(t *testing.T, trusted, certificate, key []byte, fault string) string {
	t.Helper()
	folder := t.TempDir()
	for name, text := range map[string][]byte{"ca.crt": certificate, "ca.key": key} {
		if err := os.WriteFile(filepath.Join(folder, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return fmt.Sprintf("{names: [pg.example.com], ca_certificate: %q, sign_command: [%q, %q, %q, %q], "+
		"members: false, required: false}",
		trusted, os.Args[0], filepath.Join(folder, "ca.crt"), filepath.Join(folder, "ca.key"), fault)
}

// A host gets its certificate from a program as it does from a key.
func TestAProgramSigns(t *testing.T) {
	c, h := newCluster(signingSection(t, "")), newMachine()
	for run, changes := range []bool{true, false} {
		steps, err := c.Apply(t, "db1", "server", h, false)
		if err != nil || (len(steps.Changed()) > 0) != changes {
			t.Fatalf("run %d: %v\n%s", run+1, err, steps)
		}
		warnings := strings.Join(steps.Warnings(), "\n")
		if strings.Contains(warnings, "site.yml renews it only after") != changes {
			t.Errorf("run %d: it ends in 90 days, and the warnings are %q", run+1, warnings)
		}
	}
	got := parseCertificate(t, h.Content(pki.CertificatePath("postgres")))
	if got.Subject.CommonName != "db1" || got.VerifyHostname("10.0.0.21") != nil || got.VerifyHostname("pg.example.com") != nil {
		t.Errorf("%s: %s, %s", got.Subject, got.DNSNames, got.IPAddresses)
	}
}

// A host gets the program's certificate only if its service and clients can use it.
func TestWhatAProgramPrintsIsChecked(t *testing.T) {
	for fault, want := range map[string]string{
		"name": "names are missing. It must match the key and the names in the request " +
			"(db1, lb1, pg.example.com, 10.0.0.11, ",
		"expired":   "it expires on ",
		"use":       "it has the wrong key usage",
		"authority": "it has the wrong key usage",
		"key":       "it is for another key",
		"text":      "the program printed no certificate in PEM",
		"refused":   "exit status 1: no token for CN=db1",
		"both uses": "",
	} {
		h := newMachine()
		_, err := newCluster(signingSection(t, fault)).Apply(t, "db1", "server", h, false)
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want) || h.Content(pki.CertificatePath("postgres")) != "") {
			t.Errorf("%s: %v, want %q", fault, err, want)
		}
	}
	t.Setenv(signs, "1")
	trusted, _ := newCA(t)
	certificate, key := newCA(t)
	if _, err := newCluster(signingBy(t, trusted, certificate, key, "")).Apply(t, "db1", "server", newMachine(),
		false); err == nil || !strings.Contains(err.Error(), "another CA signed it") {
		t.Errorf("another authority: %v", err)
	}
	if _, err := newCluster(withMembers(signingSection(t, "both uses"))).Apply(t, "db1", "server", newMachine(),
		false); err == nil || !strings.Contains(err.Error(), "for servers only") {
		t.Errorf("a server that could get into etcd: %v", err)
	}
}

// Clients need to trust only the root, whichever CA signs.
func TestIntermediateCA(t *testing.T) {
	t.Setenv(signs, "1")
	root, certificate, key := caBelowRoot(t)
	trusted := append(slices.Clone(certificate), root...)
	for name, section := range map[string]string{"a key": pkiSection(trusted, key), "a program": signingBy(t, trusted,
		certificate, key, "")} {
		h := newMachine()
		if _, err := newCluster(section).Apply(t, "db1", "server", h, false); err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		shown := h.Content(pki.CertificatePath("postgres"))
		roots, between := x509.NewCertPool(), x509.NewCertPool()
		roots.AppendCertsFromPEM(root)
		between.AppendCertsFromPEM([]byte(shown))
		if _, err := parseCertificate(t, shown).Verify(x509.VerifyOptions{Roots: roots, Intermediates: between,
			DNSName: "db1"}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// caBelowRoot creates a root and a CA that it signs.
func caBelowRoot(t *testing.T) (root, certificate, key []byte) {
	t.Helper()
	var above *x509.Certificate
	var signer *ecdsa.PrivateKey
	for _, name := range []string{"root", "below"} {
		private, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		c := &x509.Certificate{
			Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(5, 0, 0),
			IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
		}
		if above == nil {
			above, signer = c, private
		}
		der, err := x509.CreateCertificate(rand.Reader, c, above, private.Public(), signer)
		if err != nil {
			t.Fatal(err)
		}
		text, _ := x509.MarshalPKCS8PrivateKey(private)
		root, certificate = certificate, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
		key = pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: text})
	}
	return root, certificate, key
}

// A program may copy anything from a request, so it only gets requests that exactly match the expected one.
func TestAProgramGetsOnlyHonestRequests(t *testing.T) {
	c := newCluster(signingSection(t, ""))
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	for name, asked := range map[string]x509.CertificateRequest{
		"no names":     {},
		"an authority": {DNSNames: []string{"db1"}, ExtraExtensions: []pkix.Extension{{Id: []int{2, 5, 29, 19}, Critical: true, Value: []byte{0x30, 3, 1, 1, 0xff}}}},
	} {
		view, _ := c.View(t, "db1", "pki")
		_, err := c.Role(t, "db1", "pki").(*pki.Role).Sign(t.Context(), view, runner.SigningRequest{Purpose: "postgres",
			Request: newRequest(t, asked, key)})
		if err == nil || !strings.Contains(err.Error(), "refused to sign the certificate request of db1") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// One CA may replace another, whether they sign with a key or a program.
func TestAProgramSignsForTheNextCA(t *testing.T) {
	next := signingSection(t, "")
	old, oldKey := newCA(t)
	h := newMachine()
	if _, err := newCluster(pkiSection(old, oldKey)).Apply(t, "db1", "server", h, false); err != nil {
		t.Fatal(err)
	}
	_, following, _ := strings.Cut(strings.Replace(next, ", members: false, required: false", "", 1), "ca_certificate")
	rotating := newCluster(strings.TrimSuffix(pkiSection(old, oldKey), "}") + ", next_certificate" +
		strings.Replace(following, "sign_command", "next_sign_command", 1))
	for _, action := range []string{"introduce", "sign", "forget"} {
		if _, err := runAction(t, rotating, action, h); err != nil {
			t.Fatalf("%s: %v", action, err)
		}
	}
	if _, err := newCluster(next).Apply(t, "db1", "server", h, false); err != nil {
		t.Errorf("afterwards: %v", err)
	}
}

func TestOneOfKeyAndProgramSigns(t *testing.T) {
	certificate, _ := newCA(t)
	text := strconv.Quote(string(certificate))
	for section, want := range map[string]string{
		"{ca_certificate: " + text + ", sign_command: [step]}":                            "",
		"{sign_command: [step]}":                                                          "problem: ca_certificate: is missing",
		"{ca_certificate: " + text + ", sign_command: [step], ca_key: x}":                 "problem: sign_command: cannot be combined with ca_key",
		"{ca_certificate: " + text + ", sign_command: [step], next_sign_command: [step]}": "problem: next_certificate: is missing",
		"{ca_certificate: " + text + "}":                                                  "problem: ca_key: is missing",
	} {
		if got := strings.Join(newCluster(section).Validate(t, "db1", "pki").Lines(), "\n"); !strings.HasPrefix(got, want) ||
			(want == "") != (got == "") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
