package patroni_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/patroni"
)

// The owner of a database may set a timeout that ends pgrun's sessions in it.
// PostgreSQL 17 has one more such setting.
func TestSessionsPinTheTimeoutOfTransactions(t *testing.T) {
	m := newMachine(t, "db1")
	s := patroni.Server(threeMembers(nil).Observer(t, "db1", "patroni", m))
	c := s.Script(t.Context(), m, "app", "SELECT 1", nil).Command().ReadOnlySession()
	if !slices.ContainsFunc(c.Env, func(v string) bool {
		return strings.HasPrefix(v, "PGOPTIONS=") && strings.Contains(v, "transaction_timeout=0") && strings.Contains(v, "read_only=on")
	}) {
		t.Errorf("%q", c.Env)
	}
}
