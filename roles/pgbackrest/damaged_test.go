package pgbackrest_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/internal/pg/walindex"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

const (
	olderBackup = "20261220-010003F"
	newerBackup = "20261221-010003F"
	despite     = "--no-checksum-page-error"
)

// twoBackups returns pgBackRest's info for backups that start in segments 3 and 5. The newer has page checksum errors.
// The older is sound, damaged, or foreign (from another cluster).
func twoBackups(older string) string {
	const backup = `{"label":%q,"error":%t,"database":{"id":%d,"repo-key":1},"info":{"size":1},"timestamp":{"stop":%[4]d},
		"archive":{"start":"00000001000000000000000%[4]d"},"lsn":{"start":"0/%[4]d000028","stop":"0/%[4]d000100"}}`
	of := 2
	if older == "foreign" {
		of = 1
	}
	return `[{"name":"orders","backup":[` + fmt.Sprintf(backup, olderBackup, older == "damaged", of, 3) + "," +
		fmt.Sprintf(backup, newerBackup, true, 2, 5) + `],
		"archive":[{"id":"17-2","database":{"id":2,"repo-key":1},"max":"000000010000000000000005"}],
		"db":[{"id":1,"repo-key":1,"system-id":7},{"id":2,"repo-key":1,"system-id":` + archivedSystem + `}],
		"repo":[{"key":1,"status":{"code":0}}]}]`
}

// setArchived makes the repository list these segments of timeline 1, and other files.
func setArchived(h *fake.Host, segments string, others ...string) {
	names := append(others, "0000000100000000")
	var files []string
	for number := range strings.FieldsSeq(segments) {
		names = append(names, "00000001000000000000000"+number+"-a.zst")
		files = append(files, fmt.Sprintf(`%q:{"time":1}`, names[len(names)-1]))
	}
	h.Answer(func(c modules.Command) (string, error) {
		if slices.Contains(c.Argv, "--output=json") {
			return "{" + strings.Join(files, ",") + "}", nil
		}
		return strings.Join(names, "\n"), nil
	}, "pgbackrest", "repo-ls")
}

func TestIncompleteRestoreNamesItsGap(t *testing.T) {
	for segments, hasGap := range map[string]bool{"3 4 5 7": true, "3 4 5 6": false} {
		r := newRestoreHost(t, map[string]string{"latest": "incomplete"})
		r.Say(twoBackups("sound"), "pgbackrest", "info")
		setArchived(r.Host, segments)
		if err := r.runActions("restorable"); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(r.output, "lacks the segment 000000010000000000000006") != hasGap {
			t.Errorf("segments %s:\n%s", segments, r.output)
		}
	}
}

// An older backup replaces a damaged one only if the restored data ends at the same point.
func TestRestoreOfDamagedBackups(t *testing.T) {
	const passed, damaged = "the restore starts from " + olderBackup, "--stanza=orders --set=" + newerBackup + "`"
	for _, x := range []struct{ given, older, segments, version, from, warning string }{
		{"latest=true", "sound", "3 4 5 6", "2.60.0-1", olderBackup, passed},
		{"xid=700", "sound", "3 4 5 6", "2.60.0-1", olderBackup, passed},
		{"latest=incomplete", "sound", "3 4 5 7", "2.60.0-1", olderBackup, passed},
		{"latest=incomplete", "sound", "3 5 6", "2.60.0-1", newerBackup + " " + despite, damaged},
		{"latest=true", "sound", "3 5 6", "2.60.1-1.pgdg13+1", newerBackup + " " + despite, damaged},
		{"latest=true", "damaged", "3 4 5 6", "2.60.0-1", newerBackup + " " + despite, damaged},
		{"latest=true", "damaged", "3 4 5 6", "2.59.3-1", newerBackup, damaged},
		{"latest=true", "damaged", "3 4 5 6", "2.45-1", newerBackup, damaged},
		{"latest=true", "foreign", "3 4 5 6", "2.55.1-1", newerBackup, damaged},
		{"name=deploy", "sound", "3 4 5 6", "2.55.1-1", newerBackup, damaged},
		{"set=" + newerBackup, "sound", "3 4 5 6", "2.60.0-1", newerBackup + " " + despite, damaged},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, _, h := restoreFixture(t, "")
			makeLeader(h, 0)
			name, value, _ := strings.Cut(x.given, "=")
			c.Given = map[string]string{name: value}
			h.Install(fake.Package{Name: "pgbackrest", Version: x.version})
			h.Say(twoBackups(x.older), "pgbackrest", "info")
			setArchived(h, x.segments)
			h.Say("", "/usr/lib/postgresql/17/bin/postgres")
			var options []string
			h.Answer(func(c modules.Command) (string, error) {
				options = slices.DeleteFunc(slices.Clone(c.Argv), func(option string) bool {
					return option != despite && !strings.HasPrefix(option, "--set=")
				})
				return "", nil
			}, "pgbackrest", "restore")
			do := func(host string, actions ...string) {
				target, steps := c.Target(t, host, "pgbackrest", h, false)
				for _, action := range actions {
					if err := c.Action(t, host, "pgbackrest", action).Do(t.Context(), target); err != nil {
						t.Fatalf("%+v, %s: %v\n%s", x, action, err, steps)
					}
				}
				if got := strings.Join(steps.Warnings(), "\n"); strings.Count(got, x.warning) != 1 {
					t.Errorf("%+v, %s: %q", x, actions, got)
				}
			}
			do("db1", "restorable", "prepare")
			if got := strings.Join(options, " "); got != "--set="+x.from {
				t.Errorf("%+v: %s", x, got)
			}
			do("db1", "restorable", "prepare") // a resumed run warns too

			h.Say("null", "/usr/lib/postgresql/17/bin/psql")
			do("backup1", "copy")
			unit := h.Content("/etc/systemd/system/" + copyUnit)
			if !strings.Contains(unit, "--set="+strings.Fields(x.from)[0]) {
				t.Errorf("%+v: %s", x, unit)
			}
		})
	}
}

// From the older backup, a restore would follow a timeline that lacks the newer backup's data.
func TestDamagedBackupBesideAnotherTimeline(t *testing.T) {
	c, _, h := restoreFixture(t, "")
	makeLeader(h, 0)
	h.Say(twoBackups("sound"), "pgbackrest", "info")
	setArchived(h, "3 4 5 6", "00000002.history")
	h.Say("1\t0/4000060\tx\n", "pgbackrest", "repo-get")
	target, _ := c.Target(t, "db1", "pgbackrest", h, true)
	err := c.Action(t, "db1", "pgbackrest", "restorable").Do(t.Context(), target)
	if !strings.Contains(fmt.Sprint(err), newerBackup+" does not lead to timeline 2") {
		t.Error(err)
	}
}

// Without a leader, nothing shows where the restored data should end. So the run's earlier listing must not count.
func TestSegmentThatIsDeletedDuringTheCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, h := restoreFixture(t, "")
		h.Say(full, "pgbackrest", "info")
		h.Say("0000000100000000", "pgbackrest", "repo-ls")
		var files []string
		for number := range 256 {
			files = append(files, fmt.Sprintf(`"0000000100000000%08X-a":{"time":1}`, number))
		}
		h.Answer(func(modules.Command) (string, error) { return "{" + strings.Join(files, ",") + "}", nil },
			listsSegments("0000000100000000")...)
		h.Answer(func(modules.Command) (string, error) {
			files = slices.Delete(files, 9, 10)
			return "", nil
		}, "pgbackrest", "restore")
		target, steps := c.Target(t, "db1", "pgbackrest", h, false)
		err := c.Action(t, "db1", "pgbackrest", "prepare").Do(walindex.WithRun(t.Context(), &walindex.Run{}), target)
		if !strings.Contains(fmt.Sprint(err), "lacks the segment 000000010000000000000009") {
			t.Errorf("%v\n%s", err, steps)
		}
	})
}
