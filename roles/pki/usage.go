package pki

import (
	"context"
	"crypto/x509"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/runner"
)

// usage lets only those certificates open a service that are made for it: the same
// authority signs what PostgreSQL and its poolers show to everybody.
func usage(c runner.Certificate) []x509.ExtKeyUsage {
	if c.Client {
		return []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	}
	return []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
}

const otherUse = "it is for another use"

// guards reports whether a service of the cluster lets in by certificate: etcd with members, and
// pgBackRest, which goes by the name of the host. All certificates of a host have that name.
func guards(v *runner.View) bool {
	return slices.ContainsFunc(v.Peers(), func(p runner.Peer) bool {
		return slices.ContainsFunc(p.Certificates(), func(c runner.Certificate) bool { return c.Client })
	})
}

// fits reports whether a certificate is for the use of its service. An authority elsewhere may
// let all of them be clients' too, which matters only where that opens a service.
func (w wanted) fits(c *x509.Certificate) bool {
	if c.IsCA || c.KeyUsage != 0 && c.KeyUsage&x509.KeyUsageDigitalSignature == 0 {
		return false
	}
	if w.guards && !w.Client {
		return slices.Equal(c.ExtKeyUsage, usage(w.Certificate))
	}
	return !slices.ContainsFunc(usage(w.Certificate), func(u x509.ExtKeyUsage) bool { return !slices.Contains(c.ExtKeyUsage, u) })
}

// use is what the certificate is for, in words.
func (w wanted) use() string {
	switch {
	case w.Client:
		return "servers and clients"
	case w.guards:
		return "servers alone"
	}
	return "servers"
}

// narrow replaces the certificates on this host that are for another use than their services. They
// are from a time when nothing let in by certificate. In check mode, the roles of the services show
// them.
func (r *Role) narrow(ctx context.Context, t *runner.Target) error {
	if t.Check {
		return nil
	}
	var found []runner.Certificate
	var purposes []string
	for _, c := range t.Host.Certificates() {
		text, err := t.ReadFile(ctx, FolderOf(t.View).Certificate(c.Purpose), 0)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if present := first(string(text)); c.Purpose != own && present != nil && !r.wanted(t.View, c, signer{}).fits(present) {
			found, purposes = append(found, c), append(purposes, c.Purpose)
		}
	}
	if err := r.ensure(ctx, t, Name, found); err != nil || len(found) == 0 {
		return err
	}
	// They were shown to everybody, and the keys are the same.
	t.Warn("the former certificates for %s were valid for clients too. Until they end, whoever gets hold of their keys can use them to get into pgBackRest. To prevent that, replace the authority (rotate-ca.yml)",
		strings.Join(purposes, ", "))
	return nil
}
