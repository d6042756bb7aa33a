package pgbackrest_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// A run for another cluster leaves a backup host alone, even if both clusters have the same name.
func TestBackupHostOfAnotherCluster(t *testing.T) {
	own, h := newInventory(t, password), newMachine()
	renamed, outdated, twin := own, newInventory(t, password), newInventory(t, password) // each has its own CA
	for i, host := range twin.Hosts {
		if host.Name != "backup1" {
			twin.Hosts[i].Address = strings.Replace(host.Address, "10.0.0.", "10.0.1.", 1)
		}
	}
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
	for want, c := range map[string]roletest.Cluster{
		"of the cluster orders:": renamed, "of another cluster named orders:": twin, "trusts another CA": outdated,
	} {
		if err := check(c); !runner.IsRefused(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	for _, harmful := range []string{"another cluster", "/etc/pgbackrest", "guest_of"} {
		if text := fmt.Sprint(check(outdated)); strings.Contains(text, harmful) {
			t.Errorf("an inventory with another CA is told of %q: %s", harmful, text)
		}
	}
	h.Delete(pki.AuthorityPath)
	if err := check(outdated); err != nil {
		t.Errorf("after the advice for reinstalled hosts: %v", err)
	}
}
