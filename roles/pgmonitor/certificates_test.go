package pgmonitor_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/textfiles"
	"github.com/pgrun/pgrun/roles/pgmonitor"
	"github.com/pgrun/pgrun/roles/pki"
)

// site.yml renews a one-month certificate in its last ten days, so it must not count as expiring for its whole
// lifetime.
func TestCertificatesOfAShortLife(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	signed := func(life time.Duration) string {
		template := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: now, NotAfter: now.Add(life)}
		der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
		if err != nil {
			t.Fatal(err)
		}
		return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	}
	c, h := withTLS(t, monitoredCluster(t, "password: "+password)), bareHost()
	h.PutDir(textfiles.Dir, modules.Root(0o755))
	h.Put(pki.AuthorityPath, signed(365*24*time.Hour))
	h.Put(pki.CertificatePath(pgmonitor.Name), signed(36*24*time.Hour))
	target, _ := c.Target(t, "mon1", pgmonitor.Name, h, false)
	if err := c.Action(t, "mon1", pgmonitor.Name, "reload").Do(t.Context(), target); err != nil {
		t.Fatal(err)
	}
	text := h.Content(textfiles.Dir + "/pgrun_certificates.prom")
	if !strings.Contains(text, `pgrun_certificate_spare_seconds{purpose="pgmonitor"} 259200`) || strings.Contains(text, `spare_seconds{purpose="authority"}`) {
		t.Error(text)
	}
}
