package pgbackrest_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// A run for another cluster leaves a backup host alone, even if both clusters have the same name.
func TestBackupHostOfAnotherCluster(t *testing.T) {
	own, h := newInventory(t, password), newMachine()
	renamed, twin := own, newInventory(t, password) // twin has its own CA
	renamed.Name = "stock"
	check := func(c roletest.Cluster) error {
		target, _ := c.Target(t, "backup1", "pgbackrest", h, false)
		return c.Action(t, "backup1", "pgbackrest", "check").Do(t.Context(), target)
	}
	if err := check(own); err != nil {
		t.Errorf("a new host: %v", err)
	}
	if steps, err := own.Apply(t, "backup1", "pgbackrest", h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	if err := check(own); err != nil {
		t.Errorf("its own host: %v", err)
	}
	for want, c := range map[string]roletest.Cluster{"of the cluster orders,": renamed, "of another cluster named orders,": twin} {
		if err := check(c); !runner.IsRefused(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
