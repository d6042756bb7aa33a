package pgbackrest_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/walscan"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

const (
	restoreFilesUnit = "pgrun-restore-files.service"
	latestPlan       = `{"host":"db1","target":"all that was archived","began":"2026-11-20T10:00:00Z"}`
)

func leaveCopyRunning(h *fake.Host) {
	makeLeader(h, time.Hour)
	h.Put(restoredData+"/PG_VERSION", "17")
	h.Put(restoredData+".copied-pending", "20261221-010003F")
	h.SetUnit(modules.Unit{Name: restoreFilesUnit, ActiveState: "activating"})
	h.Say("", "pgbackrest", "restore")
}

func TestRestoreJoinsItsCopy(t *testing.T) {
	const exited = restoreFilesUnit + ": Main process exited, code=exited, status="
	for log, want := range map[string]string{
		"":                                      "<nil>",
		"ERROR: no route\n" + exited + "49/n/a": "exited with 49: ERROR: no route",
		exited + "63/n/a":                       "was stopped or killed",
		"Stopped " + restoreFilesUnit:           "was stopped or killed",
	} {
		synctest.Test(t, func(t *testing.T) {
			c, _, h := restoreFixture(t, latestPlan)
			leaveCopyRunning(h)
			h.Say(log, "journalctl")
			time.AfterFunc(time.Minute, func() {
				if log == "" {
					h.Put(restoredData+".copied", "20261221-010003F")
				}
				h.SetUnit(modules.Unit{Name: restoreFilesUnit})
			})
			target, _ := c.Target(t, "db1", "pgbackrest", h, false)
			err := c.Action(t, "db1", "pgbackrest", "prepare").Do(t.Context(), target)
			if !strings.Contains(fmt.Sprint(err), want) || strings.Contains(h.Log(), "pgrun-restore-files") {
				t.Errorf("%q: %v\n%s", log, err, h.Log())
			}
		})
	}
}

// A host that was unreachable during an undo may still copy for another target.
func TestAbandonedCopyStopsBeforeItsDataChanges(t *testing.T) {
	for action, change := range map[string]string{"prepare": "pgbackrest restore", "undo": "rm -rf"} {
		c, _, h := restoreFixture(t, "")
		leaveCopyRunning(h)
		target, _ := c.Target(t, "db1", "pgbackrest", h, false)
		err := c.Action(t, "db1", "pgbackrest", action).Do(t.Context(), target)
		before, after, _ := strings.Cut(h.Log(), "job stop "+restoreFilesUnit)
		if err != nil || strings.Contains(before, change) || !strings.Contains(after, change) {
			t.Errorf("%s: %v\n%s", action, err, h.Log())
		}
	}
}

func TestRestoreStartsOverWhatPgBackRestCannotResume(t *testing.T) {
	for file, isDeleted := range map[string]bool{"base/1/x": true, "backup.manifest": false, "PG_VERSION": false} {
		c, _, h := restoreFixture(t, latestPlan)
		makeLeader(h, time.Hour)
		h.Put(restoredData+"/"+file, "")
		h.Say("", "pgbackrest", "restore")
		h.Say("", "rm")
		target, _ := c.Target(t, "db1", "pgbackrest", h, false)
		err := c.Action(t, "db1", "pgbackrest", "prepare").Do(t.Context(), target)
		if err != nil || strings.Contains(h.Log(), "--one-file-system -- "+restoredData) != isDeleted {
			t.Errorf("%s: %v\n%s", file, err, h.Log())
		}
	}
}

func TestPastTargetWaitsForTheArchiverOnlyIfItMust(t *testing.T) {
	for _, isArchived := range []bool{true, false} {
		r := newRestoreHost(t, anHourAgo())
		for i := range 9 {
			r.Put(fmt.Sprintf("%s/pg_wal/archive_status/00000001000000000000001%d.ready", presentData, i), "")
		}
		hasWaited := func() bool { return strings.Contains(r.Log(), "pgbackrest check") }
		r.Answer(func(modules.Command) (string, error) {
			if isArchived || hasWaited() {
				return "0/5000060", nil
			}
			return "", fake.Exit(1, walscan.ErrUnreached.Error())
		}, "/usr/libexec/pgrun/pgrun", "__host", "find-stop")
		if err := r.runActions("prepare"); err != nil || hasWaited() == isArchived {
			t.Errorf("archived: %t: %v\n%s", isArchived, err, r.Log())
		}
	}
}

// The leader writes on during each replay.
func TestRestoreCatchesUpBeforeTheOutage(t *testing.T) {
	for growth, refusal := range map[float64]string{0.5: "", 2: "does not catch up"} {
		synctest.Test(t, func(t *testing.T) {
			r := newRestoreHost(t, map[string]string{"latest": "true"})
			left, written := 16, 16 // in units of 4 GB, each of which takes a minute
			r.Answer(func(modules.Command) (string, error) {
				time.Sleep(min(time.Duration(left), 5) * time.Minute)
				left = int(float64(left) * growth)
				written += left
				return "", nil
			}, "/usr/lib/postgresql/17/bin/postgres")
			r.Answer(func(c modules.Command) (string, error) {
				if strings.Contains(string(c.Stdin), "pg_current_wal_lsn()::") {
					return fmt.Sprintf(`"%X/0"`, written), nil
				}
				return r.psql(c)
			}, "/usr/lib/postgresql/17/bin/psql")
			wantRefusal(t, fmt.Sprint(growth), r.runActions("prepare"), refusal)
			if refusal == "" && left > 0 {
				t.Errorf("%d GB are left for the outage", 4*left)
			}
		})
	}
}

// Without a leader, all WAL is replayed after the members have stopped.
func TestRestoreJoinsTheEndOfItsRecovery(t *testing.T) {
	for _, isPromoting := range []bool{true, false} { // otherwise the unit is that of the census
		r := newRestoreHost(t, anHourAgo())
		prepared := r.runActions("prepare")
		r.SetUnit(modules.Unit{Name: "pgrun-restore", ActiveState: "active"})
		if isPromoting {
			r.Put(restoredData+".promoting", "")
		}
		r.ClearLog()
		err := errors.Join(prepared, r.runActions("end-recovery"))
		if err != nil || strings.Contains(r.Log(), "systemd-run") == isPromoting {
			t.Errorf("promoting: %t: %v\n%s", isPromoting, err, r.Log())
		}
	}
}
