package pgbouncer_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

// A missing section pki does not turn TLS off, unless ssl is explicitly off.
func TestTLSIsNotLost(t *testing.T) {
	for server, refused := range map[string]bool{"": true, "parameters: {ssl: off}": false} {
		c, h := newInventory("", server), newMachine("1.24.1-1")
		h.Put("/etc/pgbouncer/pgbouncer.ini", "client_tls_cert_file = /etc/ssl/pgrun/pgbouncer.crt\n")
		target, _ := c.Target(t, "db1", "pgbouncer", h, false)
		err := c.Action(t, "db1", "pgbouncer", "check").Do(t.Context(), target)
		if runner.IsRefused(err) != refused || refused && !strings.Contains(err.Error(), "would lose TLS") {
			t.Errorf("%q: %v", server, err)
		}
	}
}
