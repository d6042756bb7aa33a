package pgbackrest_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// A failed backup reports the reason and a remedy.
func TestBackupFails(t *testing.T) {
	const tried = "P00   WARN: unable to check pg-2\nP00  ERROR: [056]: unable to find primary cluster\nNo replica could give the data: the leader does.\n"
	for _, x := range []struct{ journal, want, hint string }{
		{"", "pgrun-backup@incr has logged no error", "pgrun knows no fix"},
		{tried + "2026-12-21 08:00:00.000 P00  ERROR: [082]: WAL segment 000000010000000000000009 was not archived\n            HINT: check archive_command\n",
			"the backup failed: WAL segment 000000010000000000000009 was not archived",
			"`pgrun logs -l backup1 --service pgbackrest` shows more"},
		{"P00  ERROR: [064]: raised from local-1 protocol: unable to write '/var/lib/pgbackrest/backup/orders/1'\n",
			"unable to write '/var/lib/pgbackrest/backup/orders/1'", "backup-expire.yml"},
		{"P00  ERROR: [064]: unable to write '/backup/1'\nERROR: backup (wait for earlier WAL) made no progress\n",
			"unable to write '/backup/1'", "backup-expire.yml"},
		{tried + "ERROR: backup to s3 (files) made no progress for 10m0s\n", "no progress for 10m0s", "`pgrun status`"},
		{"P00  ERROR: [052]: unable to sync file 'x' after write: [28] No space left on device\n",
			"No space left on device", "backup-expire.yml"},
	} {
		c, h := newInventory(t, password), newMachine()
		h.Say(full, "pgbackrest", "info")
		h.Say(x.journal, "journalctl")
		unit := modules.Unit{Name: "pgrun-backup@incr.service", LoadState: "loaded", ActiveState: "inactive", UnitFileState: "static"}
		h.SetUnit(unit)
		h.OnJob(unit.Name, func(string) error {
			unit.ActiveState = "failed"
			h.SetUnit(unit)
			return fake.NothingDone{}
		})
		target, _ := c.Target(t, "backup1", "pgbackrest", h, false)
		err := c.Action(t, "backup1", "pgbackrest", "backup").Do(t.Context(), target)
		var hint *advice.Problem
		if !errors.As(err, &hint) || !strings.HasSuffix(err.Error(), x.want) || !strings.Contains(hint.Advice().String(),
			x.hint) {
			t.Errorf("%v (%+v), want %s (%s)", err, hint, x.want, x.hint)
		}
	}
}

// Scripts continue with a migration when backup.yml exits with 0. A restore does not wait for its backup, because the
// operator needs to run site.yml next.
func TestBackupThatFailsLate(t *testing.T) {
	for action, fails := range map[string]bool{"backup": true, "begin-backup": false} {
		synctest.Test(t, func(t *testing.T) {
			c, h := newInventory(t, password), newMachine()
			h.Say(full, "pgbackrest", "info")
			h.Say("", "journalctl")
			unit := modules.Unit{Name: "pgrun-backup@incr.service", LoadState: "loaded", ActiveState: "activating", UnitFileState: "static"}
			h.SetUnit(unit)
			h.OnJob(unit.Name, func(string) error { return fake.NothingDone{} })
			unit.ActiveState = "failed"
			for minute := range 60 {
				progress := fmt.Sprintf(`{"What": "backup", "Pulse": %d}`, minute+1)
				publish := func() { h.Put("/run/pgrun-backup@incr/progress.json", progress) }
				defer time.AfterFunc(time.Duration(minute)*time.Minute, publish).Stop()
			}
			defer time.AfterFunc(time.Hour, func() { h.SetUnit(unit) }).Stop()
			target, _ := c.Target(t, "backup1", "pgbackrest", h, false)
			if err := c.Action(t, "backup1", "pgbackrest", action).Do(t.Context(), target); (err != nil) != fails || fails &&
				!strings.Contains(err.Error(), "the backup failed") {
				t.Errorf("%s: %v", action, err)
			}
		})
	}
}
