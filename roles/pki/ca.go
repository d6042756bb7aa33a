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

const (
	createCAHint = "`pgrun init --ca` creates a CA"
	lostKeyHint  = ". If the key is lost, " + replaceCAHint + ", which does not need it"
)

// Validate reports problems with the CA certificates.
func (r *Role) Validate(v *runner.View) {
	r.validatePeers(v)
	r.validateNames(v)
	r.validateLifetime(v)
	switch {
	case !r.On() && (isTrue(r.Required) || isTrue(r.Members)):
		key := "members"
		if isTrue(r.Required) {
			key = "required"
		}
		v.Problem(key, "is true, but there is no CA: set ca_certificate and ca_key, or set this option to false; "+
			createCAHint)
		return
	case !r.On() && r.currentCA().canSign():
		v.Problem("ca_certificate", "is missing: set it to the signing CA's certificate, as PEM text or as `!file PATH`; "+
			createCAHint)
		return
	case !r.On():
		return
	}
	if r.NextCertificate == "" || r.currentCA().canSign() { // a CA that is being replaced need not sign
		r.currentCA().validateSigner(v, lostKeyHint)
	}
	r.validateCAs(v, "ca_certificate", r.CACertificate)
	r.validateNext(v)
}

// validateSigner requires either a private key or a signing command, but not both.
func (a caConfig) validateSigner(v *runner.View, hint string) {
	switch {
	case !a.canSign():
		v.Problem(a.keyName, "is missing: set it to the private key of %s with `!file PATH`, or set %s to a signing "+
			"program%s", a.name, a.commandName, hint)
	case a.key.IsSet() && a.command.IsSet():
		v.Problem(a.commandName, "cannot be combined with %s: remove one of them", a.keyName)
	}
}

func (r *Role) validateNames(v *runner.View) {
	for i, name := range r.Names {
		if a, err := netip.ParseAddr(name); (err != nil || a.Zone() != "") && !dnsName.MatchString(name) {
			v.Problem(fmt.Sprintf("names[%d]", i), "%q is neither a host name nor an address", name)
		}
	}
}

func (r *Role) validateCAs(v *runner.View, key string, text config.Text) {
	list, err := parseCertificates(string(text))
	if err != nil {
		v.Problem(key, "%v", err)
		return
	}
	for _, c := range list {
		r.validateCA(v, key, c)
	}
	if whyInvalidCA(list[0], time.Now()) == "" && !chainsToRoot(list) {
		report := v.Warning // only a warning for the CA in use
		if key == "next_certificate" {
			report = v.Problem
		}
		report(key, "lacks the root certificate above %s, so libpq and PostgreSQL's replicas reject the cluster's "+
			"certificates: append the rest of the chain, up to the root", list[0].Subject)
	}
	if whyInvalidCA(list[0], time.Now()) == "" && time.Until(list[0].NotAfter) < year {
		v.Warning(key, "expires on %s, and so does every certificate that it signs", list[0].NotAfter.Format(time.DateOnly))
	}
}

func (r *Role) validateCA(v *runner.View, key string, c *x509.Certificate) {
	switch fault := whyInvalidCA(c, time.Now()); {
	case key == "ca_certificate" && c.IsCA && isExpired(c): // status and rotate-ca.yml must still run
		if r.NextCertificate == "" {
			v.Warning(key, "%s", fault)
		}
	case fault != "":
		v.Problem(key, "%s (%s)", fault, c.Subject)
	case isTrue(r.Members) && !isRoot(c):
		v.Problem("members", "needs a dedicated root CA: %s signed %s, and anyone else with a certificate from that "+
			"issuer could change the leader; "+createCAHint, c.Issuer, c.Subject)
	}
}

// isRoot reports whether a certificate is self-issued.
func isRoot(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, c.RawIssuer) }

// chainsToRoot reports whether the first certificate chains to a root in the list.
func chainsToRoot(list []*x509.Certificate) bool {
	roots, intermediates := x509.NewCertPool(), x509.NewCertPool()
	for _, c := range list {
		if isRoot(c) {
			roots.AddCert(c)
		} else {
			intermediates.AddCert(c)
		}
	}
	_, err := list[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}, CurrentTime: list[0].NotBefore})
	return err == nil
}

// ValidateSecrets reports a CA private key that is unreadable or does not match its certificate.
func (r *Role) ValidateSecrets(v *runner.View) {
	for _, a := range []caConfig{r.currentCA(), r.nextCA()} {
		list, err := parseCertificates(string(a.certificate))
		if err != nil || a.key.Reveal() == "" { // Validate reports the error, or the run does not need the key
			continue
		}
		if _, err := a.loadKey(list[0]); err != nil {
			v.Problem(a.keyName, "%v", err)
		}
	}
}

// parseCertificates parses one or more certificates in PEM.
func parseCertificates(text string) ([]*x509.Certificate, error) {
	var list []*x509.Certificate
	for rest := []byte(text); ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		if block.Type != "CERTIFICATE" {
			return nil, fmt.Errorf("has a PEM block %q: write only certificates here, because this value is not kept secret",
				block.Type)
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("cannot be read: %w", err)
		}
		list = append(list, c)
	}
	if len(list) == 0 {
		return nil, errors.New("is not a certificate in PEM, which begins with -----BEGIN CERTIFICATE-----: use the PEM " +
			"text or `!file PATH`")
	}
	return list, nil
}

// whyInvalidCA returns why a certificate cannot be used as a CA now, or "" if it can.
func whyInvalidCA(c *x509.Certificate, now time.Time) string {
	switch {
	case !c.BasicConstraintsValid || !c.IsCA || c.KeyUsage != 0 && c.KeyUsage&x509.KeyUsageCertSign == 0:
		return "is not a CA certificate: clients would not trust what it signs; " + createCAHint
	case now.After(c.NotAfter):
		return "expired on " + c.NotAfter.Format(time.DateOnly) + ": " + replaceCAHint
	case now.Before(c.NotBefore):
		return "is not valid before " + c.NotBefore.Format(time.DateTime) + " UTC: is the clock of this machine right?"
	}
	return ""
}

// caConfig holds the settings of one CA: the current one or the next.
type caConfig struct {
	certificate                config.Text
	key                        config.Secret
	command                    config.Command // signs in place of the key
	name, keyName, commandName string         // the configuration keys, for messages
}

func (a caConfig) canSign() bool { return a.key.IsSet() || a.command.IsSet() }

func (r *Role) currentCA() caConfig {
	return caConfig{r.CACertificate, r.CAKey, r.SignCommand, "ca_certificate", "ca_key", "sign_command"}
}

func (r *Role) nextCA() caConfig {
	return caConfig{r.NextCertificate, r.NextKey, r.NextSignCommand, "next_certificate", "next_key", "next_sign_command"}
}

// loadKey returns the CA's private key after checking that it matches the certificate.
func (a caConfig) loadKey(of *x509.Certificate) (crypto.Signer, error) {
	if a.key.Reveal() == "" {
		return nil, errors.New("is missing, so the old CA cannot sign: first run `pgrun rotate-ca.yml`")
	}
	key, err := parsePrivateKey(a.key.Reveal())
	if err != nil {
		return nil, err
	}
	if public, ok := key.Public().(interface{ Equal(crypto.PublicKey) bool }); !ok || !public.Equal(of.PublicKey) {
		return nil, fmt.Errorf("is not the key of %s (%s): use a matching certificate and key", a.name, of.Subject)
	}
	return key, nil
}

// parsePrivateKey parses a key in PEM. Its errors never include key material.
func parsePrivateKey(text string) (crypto.Signer, error) {
	for rest := []byte(text); ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			return nil, errors.New("is not a private key in PEM, which begins with -----BEGIN PRIVATE KEY-----")
		}
		if block.Type == "ENCRYPTED PRIVATE KEY" || strings.Contains(block.Headers["Proc-Type"], "ENCRYPTED") {
			return nil, errors.New("is encrypted, but pgrun does not prompt for a passphrase: read it from a program that " +
				"decrypts it, as in !command [openssl, pkey, -in, ca.key, -passin, \"env:PASSPHRASE\"]")
		}
		if !strings.HasSuffix(block.Type, "PRIVATE KEY") { // EC PARAMETERS, or the certificate
			continue
		}
		if key := parseKeyDER(block.Bytes); key != nil {
			return key, nil
		}
		return nil, errors.New("cannot be read as a private key: it is damaged, or of an unknown kind")
	}
}

func parseKeyDER(der []byte) crypto.Signer {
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

// NewAuthority creates a CA that is valid for ten years. It returns the certificate and the private key in PEM.
func NewAuthority(name string) (certificate, key []byte, err error) {
	signer, text, err := newKey()
	if err != nil {
		return nil, nil, err
	}
	now := time.Now()
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: name},
		NotBefore: now.Add(-clockSkew), NotAfter: now.AddDate(10, 0, 0),
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, signer.Public(), signer)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), []byte(text), err
}

// newKey generates a private key, and also returns it in PEM.
func newKey() (*ecdsa.PrivateKey, string, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, "", err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return key, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})), err
}

// Brought checks a user-supplied certificate and key for PostgreSQL, both in PEM. It returns an error if they cannot be
// used, and a warning if clients may not trust the certificate. Anything that cannot be parsed here, such as an
// encrypted key, is left for the server to check.
func (r *Role) Brought(v *runner.View, certificate, key string) (warning string, err error) {
	c := firstCertificate(certificate)
	if c == nil {
		return "", nil
	}
	if private, err := parsePrivateKey(key); err == nil {
		if public, ok := private.Public().(interface{ Equal(crypto.PublicKey) bool }); ok && !public.Equal(c.PublicKey) {
			return "", errors.New("the key in ssl_key_file belongs to another certificate, so PostgreSQL would not start: use " +
				"a matching certificate and key")
		}
	}
	if time.Now().After(c.NotAfter) {
		return fmt.Sprintf("expired on %s, so clients that verify the server reject it: replace it",
			c.NotAfter.Format(time.DateOnly)), nil
	}
	own := r.namesOf(v, runner.Certificate{Through: runner.DoorWrites})
	reached := own.hosts
	for _, a := range own.addresses {
		reached = append(reached, a.String())
	}
	if slices.ContainsFunc(reached, func(name string) bool { return matchesName(c, name) }) {
		return "", nil
	}
	return fmt.Sprintf("is for none of the names %s, so clients with sslmode=verify-full cannot connect to those names. "+
		"If clients use another name, add it to pki.names", own), nil
}

// firstCertificate returns the first certificate in a PEM file, which may also contain a key.
func firstCertificate(text string) *x509.Certificate {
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

// matchesName reports whether PostgreSQL clients accept a certificate for a name. They fall back to the common name if
// the certificate has no DNS names.
func matchesName(c *x509.Certificate, name string) bool {
	return c.VerifyHostname(name) == nil || len(c.DNSNames) == 0 && strings.EqualFold(c.Subject.CommonName, name)
}
