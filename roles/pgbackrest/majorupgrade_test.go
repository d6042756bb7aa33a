package pgbackrest_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
)

// A member that dropped out of the run could not roll back to the old version.
func TestFailedRepointRollsBackUpgrade(t *testing.T) {
	for _, x := range []struct {
		name, plan, want string
		fails            bool
	}{
		{"leader", `"phase":"begun","leader":"db1"`, `"phase":"returning"`, false},
		{"replica", `"phase":"begun","leader":"db2"`, `"phase":"returning"`, false},
		{"undo", `"phase":"undoing","kept":"db1"`, `"phase":"undoing"`, true},
	} {
		c, store, h := restoreFixture(t, `{"journal":{"procedure":"major-upgrade"},"converted":"0/1",`+x.plan+`}`)
		h.Put("/etc/pgbackrest", "a file where the folder belongs")
		target, _ := c.Target(t, "db1", "pgbackrest", h, false)
		err := c.Action(t, "db1", "pgbackrest", upgradestate.Repoint).Do(t.Context(), target)
		if (err != nil) != x.fails {
			t.Errorf("%s: %v", x.name, err)
		}
		if got := store.Value(planKey); !strings.Contains(got, x.want) || strings.Contains(got, `"db1: `) == x.fails {
			t.Errorf("%s: the journal is %s", x.name, got)
		}
	}
}
