package patroni_test

import (
	"context"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

// A restart or switchover aborts client transactions. A long transaction blocks it, both before the first host acts and
// before each host.
func TestALongTransactionBlocksRestarts(t *testing.T) {
	const long = `{"pid":4711,"user":"batch","database":"app","state":"active","seconds":640}`
	for _, name := range []string{"restart", "switchover", "upgrade"} {
		for transaction, refused := range map[string]bool{long: true, "null": false} {
			m, in := newMachine(t, "db1"), threeMembers(nil)
			apply(t, in, "db1", m, false)
			m.Say(transaction, "/usr/lib/postgresql/17/bin/psql")
			action := in.Action(t, "db1", "patroni", name)
			gates := []func(context.Context, *runner.Observer) error{action.Before}
			if name != "upgrade" { // whose first gate is the action ready
				gates = append(gates, action.Early)
			}
			for i, gate := range gates {
				if gate == nil {
					t.Errorf("%s has no gate %d", name, i)
					continue
				}
				err := gate(t.Context(), in.Observer(t, "db1", "patroni", m))
				if runner.IsRefused(err) != refused || err != nil && !strings.Contains(err.Error(),
					`open for 640 s, but the limit is 15 s: it belongs to role "batch" in database "app" (pid 4711, active)`) {
					t.Errorf("%s, gate %d: %v", name, i, err)
				}
			}
		}
	}
}
