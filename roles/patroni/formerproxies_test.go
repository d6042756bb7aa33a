package patroni_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Clients of a balancer that is missing from the inventory would get errors, and the cause may be a mistyped address.
func TestAFormerBalancerThatServesIsNotLockedOut(t *testing.T) {
	for name, x := range map[string]struct {
		leaves, serves, refused bool
		networks                string // from which clients come
	}{
		"its network stays": {leaves: true, serves: true, networks: "networks: [10.0.0.0/24]"},
		"it still serves":   {leaves: true, serves: true, refused: true},
		"it was stopped":    {leaves: true},
		"it has not left":   {serves: true},
	} {
		m, c := newMachine(t, "db1"), threeMembers(map[string]string{"cluster": x.networks})
		apply(t, c, "db1", m, false)
		if x.leaves {
			c.Hosts = c.Hosts[:3]
		}
		m.Answer(func(command modules.Command) (string, error) {
			if asked := strings.Join(command.Argv, " "); x.serves && strings.Contains(asked, "--host=10.0.0.21 --port=5000") {
				return "", nil
			}
			return "", &modules.ExitError{Argv: command.Argv, Code: 2}
		}, ready)
		target, _ := c.Target(t, "db1", "patroni", m, false)
		err := c.Action(t, "db1", "patroni", "check").Do(t.Context(), target)
		if runner.IsRefused(err) != x.refused || x.refused && !strings.HasPrefix(err.Error(), "haproxy on 10.0.0.21 still "+
			"accepts clients") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
