package pgbackrest_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/state/downtime"
	"github.com/pgrun/pgrun/runner"
)

const ownBackups, otherBackups = "/var/lib/pgbackrest/backup/orders", "/var/lib/pgbackrest/backup/stock"

// destroyBackups sets a host up with a section, and runs that step of destroy.yml in a phase.
func destroyBackups(t *testing.T, h *fake.Host, host, section, backups string, phase downtime.Phase) error {
	t.Helper()
	c := newInventory(t, section)
	if steps, err := c.Apply(t, host, "pgbackrest", h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	h.Say(full, "pgbackrest", "info")
	h.Put(ownBackups+"/backup.info", "")
	h.Put(otherBackups+"/backup.info", "")
	c.Given = map[string]string{"backups": backups}
	target, _ := c.Target(t, host, "pgbackrest", h, false)
	if err := (downtime.Record{Phase: phase}).Save(t.Context(), target); err != nil {
		t.Fatal(err)
	}
	return c.Action(t, host, "pgbackrest", "destroy-backups").Do(t.Context(), target)
}

func TestDestroyDeletesBackupsOnlyOnRequest(t *testing.T) {
	for _, x := range []struct {
		backups        string
		phase          downtime.Phase
		deletes, moves bool
	}{
		{"", downtime.Destroying, false, true},
		{"delete", downtime.Destroying, true, false},
		{"delete", downtime.Stopped, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newMachine()
			for _, program := range []string{"rm", "mv", "mkdir"} {
				h.Say("", program)
			}
			if err := destroyBackups(t, h, "backup1", password, x.backups, x.phase); err != nil {
				t.Fatalf("%+v: %v", x, err)
			}
			deletes := strings.Contains(h.Log(), "-- "+ownBackups+"/backup.info")
			moves := strings.Contains(h.Log(), "mv --no-target-directory "+ownBackups+" ")
			if deletes != x.deletes || moves != x.moves || strings.Contains(h.Log(), otherBackups) {
				t.Errorf("%+v:\n%s", x, h.Log())
			}
		})
	}
}

func TestDestroyLeavesABucketThatNoDataProvesItsOwn(t *testing.T) {
	for backups, isRefused := range map[string]bool{"": false, "delete": true} {
		synctest.Test(t, func(t *testing.T) {
			h := newMachine()
			h.Fail(1, "could not open file", "/usr/lib/postgresql/17/bin/pg_controldata")
			err := destroyBackups(t, h, "db2", password+storage, backups, downtime.Destroying)
			if runner.IsRefused(err) != isRefused || (err != nil) != isRefused {
				t.Errorf("backups=%s: %v", backups, err)
			}
			if strings.Contains(h.Log(), "stanza-delete") {
				t.Errorf("backups=%s:\n%s", backups, h.Log())
			}
		})
	}
}
