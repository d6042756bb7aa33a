// Package derived makes certificates from a password. All hosts that know the password get the same one, and it owes
// nothing to the cluster's CA, whose client certificates open etcd.
package derived

import (
	"crypto/ed25519"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"slices"
	"time"

	"github.com/pgrun/pgrun/config"
)

// Certificate returns a self-signed certificate for a name, and its key, in PEM. It never expires.
func Certificate(name, cluster string, password config.Secret, usage ...x509.ExtKeyUsage,
) (certificate, key string, err error) {
	const iterations = 4096 // as for the password's SCRAM verifier
	seed, err := pbkdf2.Key(sha256.New, password.Reveal(), []byte(name+" "+cluster), iterations, ed25519.SeedSize)
	if err != nil {
		return "", "", fmt.Errorf("cannot derive the key of %s: %w", name, err)
	}
	private := ed25519.NewKeyFromSeed(seed) // Ed25519 signs deterministically
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name},
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC),
		ExtKeyUsage: usage, BasicConstraintsValid: true,
	}
	if slices.Contains(usage, x509.ExtKeyUsageServerAuth) {
		template.DNSNames = []string{name}
	}
	signed, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		return "", "", fmt.Errorf("cannot sign the certificate of %s: %w", name, err)
	}
	encoded, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return "", "", fmt.Errorf("cannot encode the key of %s: %w", name, err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed})),
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encoded})), nil
}
