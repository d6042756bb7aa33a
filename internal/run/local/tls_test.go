//go:build linux

package local

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// testCA signs certificates for 127.0.0.1 in a test directory.
type testCA struct {
	dir         string
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

func newTestCA(t *testing.T) testCA {
	t.Helper()
	a := testCA{dir: t.TempDir()}
	a.key, a.certificate = a.createCertificate(t, "ca", &x509.Certificate{IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign})
	return a
}

func (a testCA) createCertificate(t *testing.T, name string, c *x509.Certificate) (*ecdsa.PrivateKey,
	*x509.Certificate) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	c.SerialNumber, c.NotAfter = big.NewInt(1), time.Now().Add(time.Hour)
	parent, signs := a.certificate, a.key
	if parent == nil {
		parent, signs = c, key
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, key.Public(), signs)
	must(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	must(t, err)
	must(t, os.WriteFile(filepath.Join(a.dir, name+".crt"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE",
		Bytes: der}), 0o600))
	must(t, os.WriteFile(filepath.Join(a.dir, name+".key"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY",
		Bytes: private}), 0o600))
	made, err := x509.ParseCertificate(der)
	must(t, err)
	return key, made
}

func (a testCA) issueTLS(t *testing.T, name string, usage ...x509.ExtKeyUsage) modules.TLS {
	t.Helper()
	a.createCertificate(t, name, &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		DNSNames: []string{"haproxy.invalid"}, ExtKeyUsage: usage})
	return modules.TLS{Authority: a.dir + "/ca.crt", Certificate: a.dir + "/" + name + ".crt", Key: a.dir + "/" + name +
		".key"}
}

// Both client and server reject a peer from another CA.
func TestTLSOnBothSides(t *testing.T) {
	h, _ := newRootedHost(t)
	ours, theirs := newTestCA(t), newTestCA(t)
	member := ours.issueTLS(t, "member", x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth)
	stranger := theirs.issueTLS(t, "stranger", x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	addr := listener.Addr().String()
	must(t, listener.Close())
	named := func(name string) modules.TLS {
		who := member
		who.Name = name
		return who
	}
	trusting := func(who modules.TLS, authority string) modules.TLS {
		who.Authority = authority
		return who
	}
	for name, c := range map[string]struct {
		server, client modules.TLS
		scheme         string
		ok             bool
	}{
		"members":                       {member, member, "https", true},
		"a server's certificate":        {member, ours.issueTLS(t, "server", x509.ExtKeyUsageServerAuth), "https", false},
		"another CA's client":           {member, trusting(stranger, member.Authority), "https", false},
		"no certificate":                {member, modules.TLS{}, "https", false},
		"the name in its certificate":   {member, named("haproxy.invalid"), "https", true},
		"the name of another":           {member, named("db1"), "https", false},
		"plain text":                    {member, modules.TLS{}, "http", false},
		"another CA's server":           {trusting(stranger, member.Authority), member, "https", false},
		"a server that has no TLS":      {modules.TLS{}, member, "https", false},
		"files that are not there":      {member, modules.TLS{Authority: "/none", Certificate: "/none", Key: "/none"}, "https", false},
		"a CA that is not PEM":          {member, trusting(member, member.Key), "https", false},
		"plain text, where none is set": {modules.TLS{}, modules.TLS{}, "http", true},
	} {
		stop, err := h.Announce(context.Background(), addr, "/pgrun", c.server, func() []byte { return []byte("{}") })
		must(t, err)
		answer, err := h.Get(context.Background(), modules.Request{URL: c.scheme + "://" + addr + "/pgrun", TLS: c.client})
		if ok := err == nil && string(answer.Body) == "{}"; ok != c.ok {
			t.Errorf("%s: %+v, %v", name, answer, err)
		}
		stop()
	}
}
