package pgbackrest_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// A report written by an earlier release has no age.
func TestRestoreTestIsReported(t *testing.T) {
	for report, want := range map[string]string{
		`"newest": 1797842199, "age": 45`: "last transaction: 2026-12-21T08:36:39Z; age of the newest data: 45s; tables",
		`"newest": 1797842199`:            "last transaction: 2026-12-21T08:36:39Z; tables",
		`"newest": 1797842199, "behind": 1`: "last transaction: 2026-12-21T08:36:39Z (the leader could not archive its " +
			"latest WAL before the test); tables",
		`"rows": 54, "before": 111`: "rows: 54 (-57 since the previous restore test)",
		`"newest": 0, "age": 7200`:  "last transaction: none since it was taken; age of the newest data: 2h0m0s; tables",
	} {
		c, h := newInventory(t, password), newMachine()
		h.SetUnit(modules.Unit{Name: "pgrun-backup-trial.service", LoadState: "loaded", ActiveState: "inactive"})
		h.OnJob("pgrun-backup-trial.service", func(string) error {
			h.SetUnit(modules.Unit{Name: "pgrun-backup-trial.service", ActiveState: "inactive", Started: time.Now()})
			return fake.NothingDone{}
		})
		h.Say("", "journalctl")
		h.Put("/var/lib/pgbackrest/trial.json", `{"label": "20261221-083639F", "seconds": 4, `+report+`}`)
		target, steps := c.Target(t, "backup1", "pgbackrest", h, false)
		if err := c.Action(t, "backup1", "pgbackrest", "try").Do(t.Context(), target); err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		if done := steps.Reports(); len(done) != 1 || !strings.Contains(done[0].Done, want) {
			t.Errorf("%s: %v", report, done)
		}
	}
}
