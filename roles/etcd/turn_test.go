package etcd

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/modules/fake"
)

// A member uses its own etcd; any other host uses the first member in the inventory.
func TestLockUsesTheNearestMember(t *testing.T) {
	for host, want := range map[string]string{"db2": "http://10.0.0.2:2379/", "lb1": "http://10.0.0.1:2379/"} {
		h := fake.New()
		threeHealthy("db1").serveOn(h)
		target, _ := newInventory("").Target(t, host, Name, h, false)
		_, turn, err := newInventory("").Role(t, host, Name).(platform.TurnKeeper).TakeTurn(t.Context(), target, h, "restart",
			0)
		if err != nil {
			t.Fatal(err)
		}
		turn.Release()
		if first, _, _ := strings.Cut(h.Log(), "\n"); !strings.Contains(first, want) {
			t.Errorf("%s asks %s first", host, first)
		}
	}
}
