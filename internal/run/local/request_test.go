//go:build linux

package local

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/pgrun/pgrun/modules"
)

func TestRequestOverAUnixSocket(t *testing.T) {
	h, root := newRootedHost(t)
	socket := filepath.Join(root, "s")
	listener, err := net.Listen("unix", socket)
	must(t, err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(echoHandler)}}
	server.Start()
	defer server.Close()
	answer, err := h.Get(t.Context(), modules.Request{URL: "http://service.invalid/", Socket: socket})
	must(t, err)
	if answer.Status != http.StatusTeapot {
		t.Errorf("status %d", answer.Status)
	}
}

func TestRequestWithCAAndOptionalCertificate(t *testing.T) {
	h := New(Options{})
	defer h.Close()
	ours := newTestCA(t)
	secure, err := loadTLSConfig(ours.issueTLS(t, "server", x509.ExtKeyUsageServerAuth))
	must(t, err)
	client := ours.issueTLS(t, "client", x509.ExtKeyUsageClientAuth)
	const open, closed = tls.NoClientCert, tls.RequireAndVerifyClientCert
	for name, c := range map[string]struct {
		server   tls.ClientAuthType
		request  modules.Request
		answered bool
	}{
		"the CA":         {open, modules.Request{CA: client.Authority}, true},
		"another CA":     {open, modules.Request{CA: newTestCA(t).dir + "/ca.crt"}, false},
		"no CA":          {open, modules.Request{}, false},
		"a certificate":  {closed, modules.Request{CA: client.Authority, Cert: client.Certificate, Key: client.Key}, true},
		"no certificate": {closed, modules.Request{CA: client.Authority}, false},
	} {
		server := httptest.NewUnstartedServer(http.HandlerFunc(echoHandler))
		server.Config.ErrorLog = log.New(io.Discard, "", 0)
		server.TLS = secure.Clone()
		server.TLS.ClientAuth = c.server
		server.StartTLS()
		c.request.URL = server.URL
		if _, err := h.Get(t.Context(), c.request); (err == nil) != c.answered {
			t.Errorf("%s: error %v, want an answer: %t", name, err, c.answered)
		}
		server.Close()
	}
}
