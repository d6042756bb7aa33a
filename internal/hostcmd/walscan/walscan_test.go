package walscan

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/controldata"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// The fake archive's segments are text: the lines that pg_waldump prints of the records which end in each.
const (
	segmentBytes = 1 << 16
	fakeGet      = `#!/bin/sh
echo "$1" >>fetched
[ -e "archive/$1.broken" ] && { echo the repository failed; exit 255; }
[ -e "archive/$1" ] && cp "archive/$1" "$2"
`
	fakeWaldump = `#!/bin/sh
[ "$TZ" = UTC ] && cat "${1#--path=}"/00000001* | grep rmgr
exit 0
`
)

func at(second int) time.Time { return time.Date(2026, 11, 21, 14, 0, second, 0, time.UTC) }

func stamp(second int) string { return at(second).Format("2006-01-02 15:04:05.000000 MST") }

func commit(second int) string { return "Transaction 7 COMMIT " + stamp(second) + "; sync" }

// place is the location of the nth record of a segment.
func place(segment, n int) controldata.LSN { return controldata.LSN(segment*segmentBytes + 40*(n+1)) }

type fakeArchive struct {
	*testing.T
	Search
}

// newArchive has a backup in segment 1, and the target time at(100).
func newArchive(t *testing.T) *fakeArchive {
	dir := t.TempDir()
	a := &fakeArchive{t, Search{
		Data: dir, Waldump: dir + "/pg_waldump", Get: []string{dir + "/get"},
		FirstSegment: "000000010000000000000001", BackupEnd: place(1, 1), Time: at(100),
	}}
	a.write("get", fakeGet)
	a.write("pg_waldump", fakeWaldump)
	a.put(1, 1, "XLOG 0 BACKUP_END 0/10028", "XLOG 0 SWITCH")
	return a
}

func (a *fakeArchive) write(name, text string) {
	file := filepath.Join(a.Data, name)
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		a.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(text), 0o700); err != nil {
		a.Fatal(err)
	}
}

// put archives a segment. A record is its resource manager, its transaction and its description.
func (a *fakeArchive) put(timeline, segment int, records ...string) {
	var text string
	for n, r := range records {
		f := strings.SplitN(r, " ", 3)
		text += fmt.Sprintf("rmgr: %-11s len (rec/tot):     34/    34, tx: %10s, lsn: 0/%08X, prev 0/00000028, desc: %s\n",
			f[0], f[1], uint64(place(segment, n)), f[2])
	}
	a.write(fmt.Sprintf("archive/%08X%016X", timeline, segment), text+strings.Repeat("\n", segmentBytes-len(text)))
}

func (a *fakeArchive) wantStop(want controldata.LSN) {
	a.Helper()
	var out strings.Builder
	code, err := FindStop().Run(a.Context(), a.Args(), helper.Stdio{Out: &out})
	if code != 0 || out.String() != want.String()+"\n" {
		a.Errorf("exit %d, %q, %v: want %s", code, &out, err, want)
	}
}

// Each case is what follows the last commit before the target; the recovery stops before the record with the star.
func TestStopsBeforeWhatActsWithoutACommit(t *testing.T) {
	for name, records := range map[string][]string{
		"ordinary rows": {"Heap 8 INSERT off: 2", "Btree 8 INSERT_LEAF off: 1", "*" + commit(101)},
		"DROP DATABASE": {
			"Standby 0 RUNNING_XACTS nextXid 8", "*Heap 0 INPLACE off: 4", "Heap 8 DELETE xmax: 8",
			"Database 8 DROP dir 1663/16386", commit(101),
		},
		"DROP DATABASE without the mark": {"Heap 8 DELETE xmax: 8", "*Database 8 DROP dir 1663/16386", commit(101)},
		"a database moves":               {"*Database 0 CREATE_FILE_COPY copy dir 1663/7 to 9/7", commit(101)},
		"a database has moved":           {"Database 0 DROP dir 1663/16387", "*" + commit(101)},
		"DROP TABLESPACE":                {"Heap 8 DELETE xmax: 8", "*Tablespace 8 DROP 16385", commit(101)},
		"DROP SUBSCRIPTION":              {"*ReplicationOrigin 8 DROP drop 1", commit(101)},
		"setval":                         {"*Sequence 8 LOG rel 1663/5/16388", commit(101)},
		"an extension's own record":      {"*custom128 8 UNKNOWN (10)", "Transaction 8 ABORT " + stamp(101)},
		"prepared later": {
			"*Transaction 8 PREPARE gid a: b: " + stamp(101), "Transaction 0 COMMIT_PREPARED 8: " + stamp(102),
		},
		"prepared in time": {
			"Sequence 8 LOG rel 1/5/9", "Transaction 8 PREPARE gid a: " + stamp(99),
			"*Transaction 0 COMMIT_PREPARED 8: " + stamp(102),
		},
		"committed at that very time": {"Sequence 8 LOG rel 1/5/9", commit(100), "*" + commit(101)},
	} {
		t.Run(name, func(t *testing.T) {
			a := newArchive(t)
			a.put(1, 2, "Sequence 7 LOG rel 1/5/9", commit(98))
			a.put(1, 3, "XLOG 0 SWITCH")
			var want controldata.LSN
			for n := range records {
				if rest, starred := strings.CutPrefix(records[n], "*"); starred {
					records[n], want = rest, place(4, n)
				}
			}
			a.put(1, 4, records...)
			a.wantStop(want)
		})
	}
}

func TestReadsFewSegments(t *testing.T) {
	a := newArchive(t)
	for segment := 2; segment < 300; segment++ {
		a.put(1, segment, "Tablespace 7 DROP 9", commit(segment-100))
	}
	a.write("archive/000000010000000000000100.broken", "") // after the target, so it does not matter
	a.wantStop(place(201, 0))
	if fetched, _ := os.ReadFile(a.Data + "/fetched"); strings.Count(string(fetched), "\n") > 25 {
		t.Errorf("fetched:\n%s", fetched)
	}
	if left, _ := os.ReadDir(a.Data + "/base/pgsql_tmp"); len(left) > 0 {
		t.Errorf("left over: %v", left)
	}
}

// Timeline 2 was given up, and 3 begins in the middle of segment 3.
func TestFollowsTheTimeline(t *testing.T) {
	a := newArchive(t)
	a.write("archive/00000002.history", "1\t0/20000\tno recovery target specified\n")
	a.write("archive/00000003.history", "1\t0/30030\tno recovery target specified\n")
	a.put(1, 2, commit(10))
	a.put(2, 2, commit(101))
	a.put(1, 3, commit(20), commit(101))
	a.put(3, 3, commit(20), commit(30), commit(101))
	for timeline, want := range []controldata.LSN{place(3, 2), place(3, 1), place(2, 0), place(3, 2)} {
		a.Timeline = timeline
		a.wantStop(want)
	}
}

func TestNeverStopsWithinTheBackup(t *testing.T) {
	a := newArchive(t)
	a.put(1, 1, "Heap 0 INPLACE off: 1", "XLOG 0 SWITCH")
	a.put(1, 2, "Heap 0 INPLACE off: 4", commit(101))
	a.wantStop(place(2, 0))
	a.put(1, 1, commit(101), "XLOG 0 SWITCH")
	if _, err := a.Search.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "begin with an older backup") {
		t.Errorf("a commit after the target, within the backup: %v", err)
	}
}

func TestFailsWithoutTheWAL(t *testing.T) {
	a := newArchive(t)
	a.put(1, 2, commit(99), "Heap 0 INPLACE off: 4")
	a.put(1, 4, commit(101))
	if _, err := a.Search.Run(t.Context()); !errors.Is(err, ErrUnreached) {
		t.Errorf("a gap: %v", err)
	}
	a.write("archive/000000010000000000000003.broken", "")
	if _, err := a.Search.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "the repository failed") {
		t.Errorf("a repository that fails: %v", err)
	}
}
