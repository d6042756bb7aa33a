package pgbackrest_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const unscheduled = password + "\nschedule: {full: '', diff: '', trial: ''}"

func showBackupHost(t *testing.T, h *fake.Host) (runner.Status, []runner.Finding) {
	t.Helper()
	c := newInventory(t, unscheduled)
	runServer(h)
	s, err := c.Action(t, "backup1", "pgbackrest", "status").Show(t.Context(), c.Observer(t, "backup1", "pgbackrest", h))
	return s, runner.AllFindings(s, err)
}

// The backup is in segment 3, and each later segment has arrived a minute after the one before.
func TestStatusSaysHowFarARestoreGets(t *testing.T) {
	const youngHole = `{"000000010000000000000003-a":{"time":1797814820},"000000010000000000000005-a":{"time":%d}}`
	switchTimeline := func(h *fake.Host, files string) {
		h.Say(strings.Replace(full, `"max":"00000001`, `"max":"00000002`, 1), "pgbackrest", "info")
		h.Say("0000000100000000\n0000000200000000\n"+files, append(listsBackups()[:5], "archive/orders/17-1")...)
		h.Say("1\t0/5000100\tno recovery target specified\n", "pgbackrest", "repo-get")
		h.Say(`{"000000020000000000000005-abc.zst":{"time":1797814940}}`, listsSegments("0000000200000000")...)
	}
	for name, x := range map[string]struct {
		change  func(*fake.Host)
		minutes int // after the backup; -1 for nothing
		fault   string
	}{
		"complete": {func(h *fake.Host) { archiveSegments(h, 3, 4, 5) }, 2, ""},
		"a gap": {func(h *fake.Host) { archiveSegments(h, 3, 4, 6) }, 1, "lacks the WAL segment " +
			"000000010000000000000005: A restore from it reaches no moment after 2026-12-21 01:01Z: run `pgrun backup.yml`"},
		"a gap before the backup": {func(h *fake.Host) { archiveSegments(h, 1, 3) }, 0, ""},
		"the backup's own WAL":    {func(h *fake.Host) { archiveSegments(h, 4) }, -1, "None of its backups can be restored"},
		"in flight": {func(h *fake.Host) {
			h.Answer(func(modules.Command) (string, error) {
				archiveSegments(h, 3, 4, 5)
				return fmt.Sprintf(youngHole, time.Now().Unix()), nil
			}, listsSegments("0000000100000000")...)
		}, 2, ""},
		"only just lost": {func(h *fake.Host) {
			h.Say(fmt.Sprintf(youngHole, time.Now().Unix()-9), listsSegments("0000000100000000")...)
		}, 0, "lacks the WAL segment 000000010000000000000004"},
		"a new timeline": {func(h *fake.Host) { switchTimeline(h, "00000002.history\n") }, 2, ""},
		"a gap before a new timeline": {func(h *fake.Host) {
			switchTimeline(h, "00000002.history\n")
			archiveSegments(h, 3)
		}, 0, "lacks the WAL segment 000000010000000000000004"},
		"no history": {func(h *fake.Host) { switchTimeline(h, "") }, -1, "the archive lacks 00000002.history"},
	} {
		h := newMachine()
		h.Say(full, "pgbackrest", "info")
		x.change(h)
		s, findings := showBackupHost(t, h)
		var until time.Time
		if x.minutes >= 0 {
			until = time.Unix(1797814820+60*int64(x.minutes), 0)
		}
		got := record.List[observed.Archive](s)
		if len(got) != 1 || got[0].Repository != "backup1" || !got[0].Until.Equal(until) ||
			got[0].Current != (x.fault == "") {
			t.Errorf("%s: %+v, want until %s", name, got, until)
		}
		if len(findings) != min(1, len(x.fault)) ||
			x.fault != "" && (!strings.Contains(findings[0].String(), x.fault) || findings[0].Stops != runner.Restore) {
			t.Errorf("%s: %+v", name, findings)
		}
	}
}

func TestStatusListsOnlyTheNewestWAL(t *testing.T) {
	h := newMachine()
	h.Say(full, "pgbackrest", "info")
	h.Answer(func(command modules.Command) (string, error) {
		t.Errorf("it runs %s", command.Argv)
		return "", nil
	}, "pgbackrest", "repo-ls")
	h.Say("20261221-010003F\n", listsBackups()...)
	archiveSegments(h, 3, 4)
	showBackupHost(t, h)
}

func TestStatusNamesTheDamagedServer(t *testing.T) {
	for logged, want := range map[string]string{
		"P00   WARN: invalid page checksum found in file 10.0.0.12:/data/base/5/16384 at page 0\n": "wrong checksums in " +
			"/data/base/5/16384 on db2: run `pgrun reinit.yml -e host=db2`; then run `pgrun backup.yml -e type=full`",
		"": "wrong checksums in base/5/16384: to find the server with the damage, run `pgrun backup.yml -e type=full`",
	} {
		h := newMachine()
		h.Say(strings.Replace(full, `"error":false`, `"error":true,"error-list":["base/5/16384"]`, 1), "pgbackrest", "info")
		h.Say(logged, "journalctl")
		if _, findings := showBackupHost(t, h); len(findings) != 1 || !strings.Contains(findings[0].String(), want) {
			t.Errorf("%+v, want %s", findings, want)
		}
	}
}

func TestStatusDoesNotWaitForABackupHostThatIsDown(t *testing.T) {
	c, h := newInventory(t, password), newMachine()
	runServer(h)
	h.Put("/etc/pgbackrest/dropped", "# HELP\n# TYPE\npgrun_wal_dropped_timestamp_seconds 1797814821\n")
	h.Answer(func(command modules.Command) (string, error) {
		t.Errorf("it runs %s", command.Argv)
		return full, nil
	}, "pgbackrest", "info")
	o := c.Observer(t, "db1", "pgbackrest", h)
	o.Failed = []string{"backup1"}
	findings := runner.AllFindings(c.Action(t, "db1", "pgbackrest", "status").Show(t.Context(), o))
	if len(findings) != 1 || fmt.Sprint(findings[0].Hosts) != "[backup1]" || findings[0].Layer != runner.LayerArchive {
		t.Errorf("%+v", findings)
	}
}

// A restore from a backup before a missing history file is refused.
func TestRestorableSinceSkipsBackupsBeforeLostHistory(t *testing.T) {
	for files, want := range map[string]string{"00000002.history\n": "01:00", "": "01:02"} {
		c, h := newInventory(t, unscheduled), newMachine()
		runServer(h)
		h.Say(strings.ReplaceAll(twoFullBackups(), "000000010000000000000005", "000000020000000000000005"),
			"pgbackrest", "info")
		h.Say("0000000100000000\n0000000200000000\n"+files, append(listsBackups()[:5], "archive/orders/17-1")...)
		s, _ := c.Action(t, "backup1", "pgbackrest", "status").Show(t.Context(), c.Observer(t, "backup1", "pgbackrest", h))
		var got string
		for _, fact := range s.Facts {
			if fact.Name == "restorable since" {
				got = fact.Value
			}
		}
		if !strings.Contains(got, want) {
			t.Errorf("with %q, restorable since %q, want %s", files, got, want)
		}
	}
}

func TestLeaderReportsItsNewestArchivedCommit(t *testing.T) {
	const name = "/pg_wal/archive_status/00000001000000000000000"
	c, h := newInventory(t, password), newMachine()
	runServer(h)
	o := c.Observer(t, "db1", "pgbackrest", h)
	pg := postgres.Wanted(o.View)
	read := func() observed.Archiver {
		s, _ := c.Action(t, "db1", "pgbackrest", "status").Show(t.Context(), o)
		return append(record.List[observed.Archiver](s), observed.Archiver{})[0]
	}
	h.Put(pg.Data+name+"5.ready", "")
	h.Put(pg.Data+name+"6.ready", "")
	h.Say("rmgr: Transaction tx: 8, desc: COMMIT 2020-12-20 14:06:00.500000 UTC\n", pg.Bin+"/pg_waldump")
	if got := read(); got.Bytes != 32<<20 || !got.Until.Equal(time.Date(2020, 12, 20, 14, 6, 0, 0, time.UTC)) {
		t.Errorf("after a checkpoint: %+v", got)
	}
	h.Put(pg.Data+name+"4.done", "")
	h.Put(pg.Data+name+"7.done", "")
	if done, _ := h.Lstat(t.Context(), pg.Data+name+"4.done"); !read().Until.Equal(done.ModTime) {
		t.Errorf("%+v, want %s", read(), done.ModTime)
	}
	h.Put(pg.Data+name+"8.partial.ready", "")
	if got := read().Segments; len(got) != 4 || got[0].Bytes != 0 || got[1].Bytes != 16<<20 || got[0].Name > got[3].Name {
		t.Errorf("the segments are %+v", got)
	}
	h.Put(pg.Data+"/standby.signal", "")
	if got := read(); len(got.Segments) != 4 || got.Bytes != 0 || !got.Until.IsZero() {
		t.Errorf("a replica reports %+v", got)
	}
}
