package walscan

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/pg/wal"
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

func formatTime(second int) string { return at(second).Format("2006-01-02 15:04:05.000000 MST") }

func commitRecord(second int) string { return "Transaction 7 COMMIT " + formatTime(second) + "; sync" }

// recordLSN is the location of the nth record of a segment.
func recordLSN(segment, n int) wal.LSN {
	return wal.LSN(segment*segmentBytes + 40*(n+1))
}

type fakeArchive struct {
	*testing.T
	Search
}

// newArchive has a backup in segment 1, and the target time at(100).
func newArchive(t *testing.T) *fakeArchive {
	dir := t.TempDir()
	a := &fakeArchive{t, Search{
		Data: dir, Waldump: dir + "/pg_waldump", Get: []string{dir + "/get"},
		FirstSegment: "000000010000000000000001", BackupEnd: recordLSN(1, 1), Time: at(100),
	}}
	a.writeFile("get", fakeGet)
	a.writeFile("pg_waldump", fakeWaldump)
	a.putSegment(1, 1, "XLOG 0 BACKUP_END 0/10028", "XLOG 0 SWITCH")
	return a
}

func (a *fakeArchive) writeFile(name, text string) {
	file := filepath.Join(a.Data, name)
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		a.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(text), 0o700); err != nil {
		a.Fatal(err)
	}
}

// putSegment archives a segment. A record is its resource manager, its transaction and its description.
func (a *fakeArchive) putSegment(timeline, segment int, records ...string) {
	var text string
	for n, r := range records {
		f := strings.SplitN(r, " ", 3)
		text += fmt.Sprintf("rmgr: %-11s len (rec/tot):     34/    34, tx: %10s, lsn: 0/%08X, prev 0/00000028, desc: %s\n",
			f[0], f[1], uint64(recordLSN(segment, n)), f[2])
	}
	a.writeFile(fmt.Sprintf("archive/%08X%016X", timeline, segment), text+strings.Repeat("\n", segmentBytes-len(text)))
}

func (a *fakeArchive) wantStop(want wal.LSN) {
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
		"ordinary rows": {"Heap 8 INSERT off: 2", "Btree 8 INSERT_LEAF off: 1", "*" + commitRecord(101)},
		"DROP DATABASE": {
			"Standby 0 RUNNING_XACTS nextXid 8", "*Heap 0 INPLACE off: 4", "Heap 8 DELETE xmax: 8",
			"Database 8 DROP dir 1663/16386", commitRecord(101),
		},
		"DROP DATABASE without the mark": {"Heap 8 DELETE xmax: 8", "*Database 8 DROP dir 1663/16386", commitRecord(101)},
		"a database moves":               {"*Database 0 CREATE_FILE_COPY copy dir 1663/7 to 9/7", commitRecord(101)},
		"a database has moved":           {"Database 0 DROP dir 1663/16387", "*" + commitRecord(101)},
		"DROP TABLESPACE":                {"Heap 8 DELETE xmax: 8", "*Tablespace 8 DROP 16385", commitRecord(101)},
		"DROP SUBSCRIPTION":              {"*ReplicationOrigin 8 DROP drop 1", commitRecord(101)},
		"setval":                         {"*Sequence 8 LOG rel 1663/5/16388", commitRecord(101)},
		"an extension's own record":      {"*custom128 8 UNKNOWN (10)", "Transaction 8 ABORT " + formatTime(101)},
		"prepared later": {
			"*Transaction 8 PREPARE gid a: b: " + formatTime(101), "Transaction 0 COMMIT_PREPARED 8: " + formatTime(102),
		},
		"prepared in time": {
			"Sequence 8 LOG rel 1/5/9", "Transaction 8 PREPARE gid a: " + formatTime(99),
			"*Transaction 0 COMMIT_PREPARED 8: " + formatTime(102),
		},
		"committed at that very time": {"Sequence 8 LOG rel 1/5/9", commitRecord(100), "*" + commitRecord(101)},
	} {
		t.Run(name, func(t *testing.T) {
			a := newArchive(t)
			a.putSegment(1, 2, "Sequence 7 LOG rel 1/5/9", commitRecord(98))
			a.putSegment(1, 3, "XLOG 0 SWITCH")
			var want wal.LSN
			for n := range records {
				if rest, starred := strings.CutPrefix(records[n], "*"); starred {
					records[n], want = rest, recordLSN(4, n)
				}
			}
			a.putSegment(1, 4, records...)
			a.wantStop(want)
		})
	}
}

func TestReadsFewSegments(t *testing.T) {
	a := newArchive(t)
	for segment := 2; segment < 300; segment++ {
		a.putSegment(1, segment, "Tablespace 7 DROP 9", commitRecord(segment-100))
	}
	a.writeFile("archive/000000010000000000000100.broken", "") // after the target, so it does not matter
	a.wantStop(recordLSN(201, 0))
	if fetched, _ := os.ReadFile(a.Data + "/fetched"); strings.Count(string(fetched), "\n") > 25 {
		t.Errorf("fetched:\n%s", fetched)
	}
	if left, _ := os.ReadDir(a.Data + "/base/pgsql_tmp"); len(left) > 0 {
		t.Errorf("left over: %v", left)
	}
}

// Timeline 2 was abandoned, and 3 begins in the middle of segment 3.
func TestFollowsTheTimeline(t *testing.T) {
	a := newArchive(t)
	a.writeFile("archive/00000002.history", "1\t0/20000\tno recovery target specified\n")
	a.writeFile("archive/00000003.history", "1\t0/30030\tno recovery target specified\n")
	a.putSegment(1, 2, commitRecord(10))
	a.putSegment(2, 2, commitRecord(101))
	a.putSegment(1, 3, commitRecord(20), commitRecord(101))
	a.putSegment(3, 3, commitRecord(20), commitRecord(30), commitRecord(101))
	for timeline, want := range []wal.LSN{recordLSN(3, 2), recordLSN(3, 1), recordLSN(2, 0), recordLSN(3, 2)} {
		a.Timeline = timeline
		a.wantStop(want)
	}
}

func TestNeverStopsWithinTheBackup(t *testing.T) {
	a := newArchive(t)
	a.putSegment(1, 1, "Heap 0 INPLACE off: 1", "XLOG 0 SWITCH")
	a.putSegment(1, 2, "Heap 0 INPLACE off: 4", commitRecord(101))
	a.wantStop(recordLSN(2, 0))
	a.putSegment(1, 1, commitRecord(101), "XLOG 0 SWITCH")
	if _, err := a.Search.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "use an older backup") {
		t.Errorf("a commit after the target, within the backup: %v", err)
	}
}

func TestFailsWithoutTheWAL(t *testing.T) {
	a := newArchive(t)
	a.putSegment(1, 2, commitRecord(99), "Heap 0 INPLACE off: 4")
	a.putSegment(1, 4, commitRecord(101))
	if _, err := a.Search.Run(t.Context()); !errors.Is(err, ErrUnreached) {
		t.Errorf("a gap: %v", err)
	}
	a.writeFile("archive/000000010000000000000003.broken", "")
	if _, err := a.Search.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "the repository failed") {
		t.Errorf("a repository that fails: %v", err)
	}
}
