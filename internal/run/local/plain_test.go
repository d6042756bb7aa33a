//go:build linux

package local_test

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pgrun/pgrun/internal/run/local"
	"github.com/pgrun/pgrun/modules"
)

func TestPlainRule(t *testing.T) {
	var requests atomic.Int32
	handler := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if requests.Add(1); r.URL.Path == "/crash" {
			panic(http.ErrAbortHandler)
		}
	})
	plain, secure := httptest.NewServer(handler), httptest.NewTLSServer(handler)
	defer plain.Close()
	defer secure.Close()
	ca, absent := filepath.Join(t.TempDir(), "ca.crt"), filepath.Join(t.TempDir(), "absent")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw})
	if err := os.WriteFile(ca, text, 0o600); err != nil {
		t.Fatal(err)
	}
	notYet := strings.Replace(plain.URL, "http:", "https:", 1)
	for _, c := range []struct {
		name, url, ca string
		rule          modules.PlainRule
		isAnswered    bool
		requests      int32
	}{
		{"no rule", notYet, ca, modules.PlainRule{}, false, 0},
		{"the move is over", notYet, ca, modules.PlainRule{While: absent, Until: ca}, false, 0},
		{"during the move", notYet, ca, modules.PlainRule{While: ca, Until: ca}, true, 1},
		{"before the move", notYet, absent, modules.PlainRule{Until: absent}, true, 1},
		{"the server has moved", secure.URL, ca, modules.PlainRule{While: ca}, true, 1},
		{"only the server has moved", secure.URL, absent, modules.PlainRule{Until: absent}, false, 0},
		{"a request that arrived", secure.URL + "/crash", ca, modules.PlainRule{While: ca}, false, 1},
	} {
		requests.Store(0)
		_, err := local.New(local.Options{}).Send(t.Context(),
			modules.Request{Method: http.MethodPost, URL: c.url, TLS: modules.TLS{Authority: c.ca, Plain: c.rule}})
		if (err == nil) != c.isAnswered || requests.Load() != c.requests {
			t.Errorf("%s: %d requests arrived, error %v", c.name, requests.Load(), err)
		}
	}
}
