package foreign_test

import (
	"testing"

	"github.com/pgrun/pgrun/internal/guard/foreign"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

func TestOtherTransport(t *testing.T) {
	const plain, secure = "# Written by pgrun.\n", "# Written by pgrun.\ncert-file: /etc/ssl/pgrun/etcd.crt\n"
	for name, c := range map[string]struct {
		config                              string
		hasCertificate, isWanted, isRefused bool
	}{
		"turned on":              {plain, false, true, true},
		"turned off":             {secure, true, false, true},
		"a new host":             {"", false, true, false},
		"a lost certificate":     {secure, false, true, false},
		"a leftover certificate": {plain, true, false, false},
		"a truncated file":       {plain, true, true, false},
	} {
		h, p := fake.New(), runner.Peer{Groups: []string{"etcd"}}
		h.Put("/etc/etcd/etcd.yml", c.config)
		if c.hasCertificate {
			h.Put("/etc/ssl/pgrun/pgrun.crt", "certificate")
		}
		if c.isWanted {
			p.Claims = []runner.Claims{{Certificates: []runner.Certificate{{Purpose: "pgrun"}}}}
		}
		if err := foreign.RefuseOtherTransport(t.Context(), h, p); runner.IsRefused(err) != c.isRefused {
			t.Errorf("%s: %v", name, err)
		}
	}
}
