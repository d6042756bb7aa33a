//go:build integration || bench

package harness

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"path/filepath"
	"testing"
	"time"
)

const CertificatePath = "/etc/ssl/pgrun/postgres.crt"

// AgeCertificate returns a certificate that has lived for 300 days, and else is the same.
func AgeCertificate(t *testing.T, dir, text string, end time.Time) string {
	t.Helper()
	block, _ := pem.Decode([]byte(text))
	certificate, err := x509.ParseCertificate(block.Bytes)
	Must(t, err)
	authority, err := tls.LoadX509KeyPair(filepath.Join(dir, "ca.crt"), filepath.Join(dir, "secrets", "ca.key"))
	Must(t, err)
	certificate.NotBefore, certificate.NotAfter = end.Add(-360*24*time.Hour), end
	der, err := x509.CreateCertificate(rand.Reader, certificate, authority.Leaf, certificate.PublicKey,
		authority.PrivateKey)
	Must(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}
