package pki

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/runner"
)

const howToMake = "`pgrun init` makes an authority"

// Validate reports what is wrong with the authority's certificates.
func (r *Role) Validate(v *runner.View) {
	r.validatePeers(v)
	r.validateNames(v)
	switch {
	case !r.On() && (r.Required || r.Members):
		key := "members"
		if r.Required {
			key = "required"
		}
		v.Problem(key, "is true and there is no authority: write ca_certificate and ca_key, or leave it out; "+howToMake)
		return
	case !r.On() && r.current().signs():
		v.Problem("ca_certificate", "is missing: write the certificate of the authority that signs in PEM, or !file with its path; "+howToMake)
		return
	case !r.On():
		return
	}
	r.current().validateSigner(v)
	r.validateAuthorities(v, "ca_certificate", r.CACertificate)
	r.validateNext(v)
}

// validateSigner reports an authority that nobody signs for, or two.
func (a authority) validateSigner(v *runner.View) {
	switch {
	case !a.signs():
		v.Problem(a.keyName, "is missing: write !file and the path of the private key of %s, or name a program that signs (%s)", a.name, a.commandName)
	case a.key.IsSet() && a.command.IsSet():
		v.Problem(a.commandName, "cannot be combined with %s: remove one of them", a.keyName)
	}
}

func (r *Role) validateNames(v *runner.View) {
	for i, name := range r.Names {
		if a, err := netip.ParseAddr(name); (err != nil || a.Zone() != "") && !dnsName.MatchString(name) {
			v.Problem(fmt.Sprintf("names[%d]", i), "%q is neither a host's name nor an address", name)
		}
	}
}

func (r *Role) validateAuthorities(v *runner.View, key string, text config.Text) {
	list, err := certificates(string(text))
	if err != nil {
		v.Problem(key, "%v", err)
		return
	}
	for _, c := range list {
		if fault := unfit(c, time.Now()); fault != "" {
			v.Problem(key, "%s (%s)", fault, c.Subject)
		} else if r.Members && !root(c) {
			v.Problem("members", "needs an authority of its own: %s signed %s, and whoever else has a certificate from there could decide who leads; "+howToMake, c.Issuer, c.Subject)
		}
	}
	if unfit(list[0], time.Now()) == "" && !rooted(list) {
		say := v.Warning // as it is
		if key == "next_certificate" {
			say = v.Problem
		}
		say(key, "lacks the root certificate above %s, and without it libpq and PostgreSQL's replicas reject the cluster's certificates: append the certificates of the authorities above it, up to the root", list[0].Subject)
	}
	if unfit(list[0], time.Now()) == "" && time.Until(list[0].NotAfter) < lifetime {
		v.Warning(key, "ends on %s, and with it every certificate that it signs", list[0].NotAfter.Format(time.DateOnly))
	}
}

// root reports whether no authority is above this one.
func root(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, c.RawIssuer) }

// rooted reports whether a root stands behind the certificate that signs.
func rooted(list []*x509.Certificate) bool {
	roots, between := x509.NewCertPool(), x509.NewCertPool()
	for _, c := range list {
		if root(c) {
			roots.AddCert(c)
		} else {
			between.AddCert(c)
		}
	}
	_, err := list[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: between, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}, CurrentTime: list[0].NotBefore})
	return err == nil
}

// ValidateSecrets reports a key that cannot sign.
func (r *Role) ValidateSecrets(v *runner.View) {
	for _, a := range []authority{r.current(), r.following()} {
		list, err := certificates(string(a.certificate))
		if err != nil || !a.key.IsSet() { // Validate has reported it
			continue
		}
		if _, err := a.signer(list[0]); err != nil {
			v.Problem(a.keyName, "%v", err)
		}
	}
}

// certificates reads one or more certificates in PEM.
func certificates(text string) ([]*x509.Certificate, error) {
	var list []*x509.Certificate
	for rest := []byte(text); ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		if block.Type != "CERTIFICATE" {
			return nil, fmt.Errorf("has a block %q: write certificates alone, which everybody may read", block.Type)
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("cannot be read: %w", err)
		}
		list = append(list, c)
	}
	if len(list) == 0 {
		return nil, errors.New("is no certificate in PEM, which begins with -----BEGIN CERTIFICATE-----: write it, or !file with its path")
	}
	return list, nil
}

// unfit says why a certificate cannot be an authority's now; "" if it can.
func unfit(c *x509.Certificate, now time.Time) string {
	switch {
	case !c.BasicConstraintsValid || !c.IsCA || c.KeyUsage != 0 && c.KeyUsage&x509.KeyUsageCertSign == 0:
		return "is not an authority's: clients would not believe what it signs; " + howToMake
	case now.After(c.NotAfter):
		return "expired on " + c.NotAfter.Format(time.DateOnly) + ": renew it"
	case now.Before(c.NotBefore):
		return "is not valid before " + c.NotBefore.Format(time.DateTime) + " UTC: is the clock of this machine right?"
	}
	return ""
}

// authority is one of the section: the one that signs, or the next.
type authority struct {
	certificate                config.Text
	key                        config.Secret
	command                    config.Command // signs in place of the key
	name, keyName, commandName string         // in the section
}

func (a authority) signs() bool { return a.key.IsSet() || a.command.IsSet() }

func (r *Role) current() authority {
	return authority{r.CACertificate, r.CAKey, r.SignCommand, "ca_certificate", "ca_key", "sign_command"}
}

func (r *Role) following() authority {
	return authority{r.NextCertificate, r.NextKey, r.NextSignCommand, "next_certificate", "next_key", "next_sign_command"}
}

// signer returns the authority's key, if it is that of the certificate.
func (a authority) signer(of *x509.Certificate) (crypto.Signer, error) {
	key, err := privateKey(a.key.Reveal())
	if err != nil {
		return nil, err
	}
	if public, ok := key.Public().(interface{ Equal(crypto.PublicKey) bool }); !ok || !public.Equal(of.PublicKey) {
		return nil, fmt.Errorf("is not the key of %s (%s): name the two files that were made together", a.name, of.Subject)
	}
	return key, nil
}

// privateKey reads a key in PEM. Its errors show nothing of it.
func privateKey(text string) (crypto.Signer, error) {
	for rest := []byte(text); ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			return nil, errors.New("is no private key in PEM, which begins with -----BEGIN PRIVATE KEY-----")
		}
		if block.Type == "ENCRYPTED PRIVATE KEY" || strings.Contains(block.Headers["Proc-Type"], "ENCRYPTED") {
			return nil, errors.New("is encrypted, and nobody is asked for its passphrase: take it from a program that decrypts it, as in !command [openssl, pkey, -in, ca.key, -passin, \"env:PASSPHRASE\"]")
		}
		if !strings.HasSuffix(block.Type, "PRIVATE KEY") { // EC PARAMETERS, or the certificate
			continue
		}
		if key := parse(block.Bytes); key != nil {
			return key, nil
		}
		return nil, errors.New("cannot be read as a private key: it is damaged, or of an unknown kind")
	}
}

func parse(der []byte) crypto.Signer {
	if key, err := x509.ParsePKCS8PrivateKey(der); err == nil {
		signer, _ := key.(crypto.Signer)
		return signer
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return key
	}
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return key
	}
	return nil
}

// NewAuthority makes an authority for ten years: its certificate and its private key,
// both in PEM.
func NewAuthority(name string) (certificate, key []byte, err error) {
	text, err := newKey()
	if err != nil {
		return nil, nil, err
	}
	signer, err := privateKey(text)
	if err != nil {
		return nil, nil, err
	}
	now := time.Now()
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: name},
		NotBefore: now.Add(-early), NotAfter: now.AddDate(10, 0, 0),
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, signer.Public(), signer)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), []byte(text), err
}

// newKey makes a private key in PEM.
func newKey() (string, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})), err
}

// Brought looks at a certificate and a key that somebody else made for PostgreSQL, both in PEM.
// The error says why it cannot be used, and the warning why clients may not believe it. What
// cannot be read here, such as a key with a passphrase, is the server's to judge.
func (r *Role) Brought(v *runner.View, certificate, key string) (warning string, err error) {
	c := first(certificate)
	if c == nil {
		return "", nil
	}
	if private, err := privateKey(key); err == nil {
		if public, ok := private.Public().(interface{ Equal(crypto.PublicKey) bool }); ok && !public.Equal(c.PublicKey) {
			return "", errors.New("the key in ssl_key_file is that of another certificate, and PostgreSQL would not start: " +
				"name the two files that were made together")
		}
	}
	if time.Now().After(c.NotAfter) {
		return fmt.Sprintf("expired on %s, and clients that verify the server refuse it: put a new one there",
			c.NotAfter.Format(time.DateOnly)), nil
	}
	own := r.namesOf(v, runner.Certificate{Through: runner.DoorWrites})
	reached := own.hosts
	for _, a := range own.addresses {
		reached = append(reached, a.String())
	}
	if slices.ContainsFunc(reached, func(name string) bool { return proves(c, name) }) {
		return "", nil
	}
	return fmt.Sprintf("is for none of the names %s, so clients with sslmode=verify-full cannot connect by these. "+
		"If they use another name, write that in pki.names", own), nil
}

// first returns the certificate that a server shows from a file, which may have a key too.
func first(text string) *x509.Certificate {
	for rest := []byte(text); ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			return nil
		}
		if block.Type == "CERTIFICATE" {
			c, _ := x509.ParseCertificate(block.Bytes)
			return c
		}
	}
}

// proves reports whether clients of PostgreSQL take a certificate for a name. They look at the
// subject if there are no names of hosts.
func proves(c *x509.Certificate, name string) bool {
	return c.VerifyHostname(name) == nil || len(c.DNSNames) == 0 && strings.EqualFold(c.Subject.CommonName, name)
}
