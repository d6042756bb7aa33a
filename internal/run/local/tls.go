//go:build linux

package local

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/pgrun/pgrun/modules"
)

// loadTLSConfig returns the TLS configuration for this machine as client or server, or nil if t names no files. It
// reads the files on every call, because certificates get renewed.
func loadTLSConfig(t modules.TLS) (*tls.Config, error) {
	if t == (modules.TLS{}) {
		return nil, nil
	}
	text, err := os.ReadFile(t.Authority)
	if errors.Is(err, fs.ErrNotExist) { // for example on a new host in check mode
		return nil, fmt.Errorf("this host has no certificate for that connection yet: %w", err)
	}
	if err != nil {
		return nil, err
	}
	caPool, err := certificatePool(t.Authority, text)
	if err != nil {
		return nil, err
	}
	if t.Certificate == "" && t.Key == "" { // for a service of another cluster, which requires no client certificate
		return &tls.Config{MinVersion: tls.VersionTLS12, ServerName: t.Name, RootCAs: caPool}, nil
	}
	own, err := tls.LoadX509KeyPair(t.Certificate, t.Key)
	if err != nil {
		return nil, err
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{own}, ServerName: t.Name,
		RootCAs: caPool, ClientCAs: caPool, ClientAuth: tls.RequireAndVerifyClientCert,
	}, nil
}

func certificatePool(path string, text []byte) (*x509.CertPool, error) {
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s contains no certificate", path)
	}
	return pool, nil
}

// clientTLS returns the TLS configuration of a request, or nil if it names no files.
func (h *Host) clientTLS(ctx context.Context, r modules.Request) (*tls.Config, error) {
	if r.TLS != (modules.TLS{}) || r.CA == "" && r.Cert == "" && !r.Insecure {
		return loadTLSConfig(r.TLS)
	}
	secure := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: r.Insecure}
	if r.CA != "" {
		text, err := h.ReadFile(ctx, r.CA, 0)
		if err != nil {
			return nil, err
		}
		if secure.RootCAs, err = certificatePool(r.CA, text); err != nil {
			return nil, err
		}
	}
	if r.Cert != "" {
		pair, err := h.keyPair(ctx, r)
		if err != nil {
			return nil, err
		}
		secure.Certificates = []tls.Certificate{pair}
	}
	return secure, nil
}

func (h *Host) keyPair(ctx context.Context, r modules.Request) (tls.Certificate, error) {
	cert, err := h.ReadFile(ctx, r.Cert, 0)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := h.ReadFile(ctx, r.Key, 0)
	if err != nil {
		return tls.Certificate{}, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return pair, fmt.Errorf("%s and %s: %w", r.Cert, r.Key, err)
	}
	return pair, nil
}
