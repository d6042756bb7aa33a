package pgclient

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
)

// certificateError means that the server's certificate is not trusted.
type certificateError struct{ error }

func (e certificateError) Unwrap() error { return e.error }

func (l *Login) requiresTLS() bool { return l.SSLMode != "allow" && l.SSLMode != "prefer" }

// tlsConfig returns nil if TLS is not used.
func (l *Login) tlsConfig() *tls.Config {
	if path.IsAbs(l.Host) || l.SSLMode == "disable" {
		return nil
	}
	config := &tls.Config{ServerName: l.Host, InsecureSkipVerify: true} // VerifyConnection below applies libpq's rules
	if strings.HasPrefix(l.SSLMode, "verify") || l.SSLMode == "require" && l.CA != nil {
		config.VerifyConnection = func(state tls.ConnectionState) error {
			if err := l.verifyChain(state.PeerCertificates); err != nil {
				return certificateError{err}
			}
			return nil
		}
	}
	return config
}

func (l *Login) verifyChain(chain []*x509.Certificate) error {
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	if !options.Roots.AppendCertsFromPEM(l.CA) {
		return ErrNoCA
	}
	for _, certificate := range chain[1:] {
		options.Intermediates.AddCert(certificate)
	}
	if _, err := chain[0].Verify(options); err != nil {
		return err
	}
	if l.SSLMode != "verify-full" {
		return nil
	}
	return verifyHost(chain[0], l.Host)
}

// verifyHost checks the host name against the certificate by libpq's rules. The Common Name is used only if the
// certificate has no subject alternative name of the same type as host (DNS name or IP address). An IP address may also
// appear as a DNS name.
func verifyHost(certificate *x509.Certificate, host string) error {
	names, alternatives := slices.Clone(certificate.DNSNames), len(certificate.DNSNames)
	if net.ParseIP(host) != nil {
		alternatives = len(certificate.IPAddresses)
	}
	if alternatives == 0 && certificate.Subject.CommonName != "" {
		names = append(names, certificate.Subject.CommonName)
	}
	named := x509.Certificate{DNSNames: names, IPAddresses: certificate.IPAddresses}
	if slices.Contains(names, host) || named.VerifyHostname(host) == nil {
		return nil
	}
	names = append(names, lists.Map(certificate.IPAddresses, net.IP.String)...)
	return fmt.Errorf("the server's certificate is valid for %q, not for %s", names, host)
}
