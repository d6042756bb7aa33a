package walindex

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/pg/wal"
)

// fakeArchive generates the directories first to end of timeline 1. Its only backup is in the first.
type fakeArchive struct {
	bits       int
	first, end int
	lost       string // a segment or a directory
	failing    string
	history    string // if set, timeline 2 has one segment, the third of directory 5
	modified   func(string) int64
	saved      []byte
	listed     atomic.Int64
	peak       uint64
}

func dirName(block int) string { return fmt.Sprintf("00000001%08X", block) }

func (a *fakeArchive) readDir(_ context.Context, dir string) (Files, error) {
	const branch = "0000000200000005"
	files := make(Files, 1<<(32-a.bits))
	switch dir {
	case "":
		for block := a.first; block < a.end; block++ {
			files[dirName(block)] = File{}
		}
		if a.history != "" {
			files[branch], files[wal.HistoryName(2)] = File{}, File{}
		}
	case a.failing:
		return nil, errors.New("the repository is gone")
	case branch:
		files[branch+"00000002-a.zst"] = File{Time: 1}
	default:
		a.listed.Add(1)
		for i := range 1 << (32 - a.bits) {
			const digits = "0123456789ABCDEF"
			files[dir+"000000"+digits[i/16:][:1]+digits[i%16:][:1]+"-a.zst"] = File{Time: 1}
		}
	}
	delete(files, a.lost)
	delete(files, a.lost+"-a.zst")
	return files, nil
}

// scan returns -1 segments if it fails.
func (a *fakeArchive) scan(t *testing.T) (missing, listed int64) {
	t.Helper()
	backup := Backup{Start: dirName(a.first) + "00000001", LSN: fmt.Sprintf("%X/%X", a.first, 1<<a.bits)}
	count, err := Scan{
		Began: time.Now(), ReadDir: a.readDir, Modified: a.modified, Index: Store{}.Decode(a.saved),
		ReadFile:    func(string) (string, error) { return a.history, nil },
		ReadBackups: func() ([]Backup, error) { return []Backup{backup}, nil },
		Save: func(x *Index) {
			var memory runtime.MemStats
			runtime.ReadMemStats(&memory)
			a.saved, a.peak = Store{}.Encode(x), memory.Sys
		},
	}.CountMissing(t.Context())
	if err != nil {
		return -1, a.listed.Swap(0)
	}
	return count.SinceOldest, a.listed.Swap(0)
}

// 50 MB/s fill 44 directories an hour, and 14 days have 3.8 million segments.
func TestScanOfFourteenBusyDays(t *testing.T) {
	a := &fakeArchive{bits: 24, end: 14850, lost: dirName(7000) + "00000080"}
	if missing, listed := a.scan(t); missing != 1 || listed != 14850 {
		t.Errorf("the first scan: %d missing, %d listed", missing, listed)
	}
	a.first, a.end, a.lost = 44, a.end+44, ""
	if missing, listed := a.scan(t); missing != 0 || listed != 44+1+673 {
		t.Errorf("the next scan: %d missing, %d listed", missing, listed)
	}
	t.Logf("%d MB of memory, and an index of %d kB", a.peak>>20, len(a.saved)>>10)
	if a.peak > 100e6 || len(a.saved) > 1e6 {
		t.Error("that is too much")
	}
}

func TestScanFollowsChanges(t *testing.T) {
	for name, x := range map[string]struct {
		change          func(*fakeArchive)
		missing, listed int64
	}{
		"none":             {func(*fakeArchive) {}, 0, minRelisted},
		"expiry":           {func(a *fakeArchive) { a.first = 190 }, 0, 10},
		"a lost directory": {func(a *fakeArchive) { a.lost = dirName(3) }, 4, minRelisted},
		"a lost segment on a disk": {func(a *fakeArchive) {
			a.lost = dirName(3) + "00000002"
			a.modified = func(dir string) int64 { return map[string]int64{dirName(3): 7}[dir] }
		}, 1, minRelisted + 1},
		"a new timeline":           {func(a *fakeArchive) { a.history = "1\t5/80000000\n" }, 0, 6},
		"a timeline with a gap":    {func(a *fakeArchive) { a.history = "1\t5/40000000\n" }, 1, 6},
		"no index":                 {func(a *fakeArchive) { a.saved = nil }, 0, 200},
		"a truncated index":        {func(a *fakeArchive) { a.saved = a.saved[:len(a.saved)-40] }, 0, 200},
		"a flipped bit":            {func(a *fakeArchive) { a.saved[100] ^= 1 }, 0, 200},
		"a timer that was stopped": {func(*fakeArchive) { time.Sleep(23 * time.Hour) }, 0, 200},
	} {
		synctest.Test(t, func(t *testing.T) {
			a := &fakeArchive{bits: 30, end: 200}
			a.scan(t)
			x.change(a)
			if missing, listed := a.scan(t); missing != x.missing || listed != x.listed {
				t.Errorf("%s: %d missing, %d listed", name, missing, listed)
			}
		})
	}
}

// The archive grows and expires meanwhile, and has no modification times.
func TestScansListEverythingWithinADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &fakeArchive{bits: 30, end: 3000}
		a.scan(t)
		a.lost = dirName(600) + "00000002"
		for hour := 1; hour < 50; hour++ {
			time.Sleep(time.Hour)
			for _, e := range (Store{}).Decode(a.saved).dirs {
				if age := time.Since(time.Unix(e.Listed, 0)); age >= maxAge {
					t.Fatalf("hour %d: %X was listed %s ago", hour, e.Dir, age)
				}
			}
			a.first, a.end = a.first+9, a.end+9
			if missing, listed := a.scan(t); listed > 300 || hour >= 23 && missing != 1 {
				t.Errorf("hour %d: %d missing, %d listed", hour, missing, listed)
			}
		}
	})
}

func TestFailedScanKeepsItsWork(t *testing.T) {
	a := &fakeArchive{bits: 30, end: 1000, failing: dirName(100)}
	if missing, _ := a.scan(t); missing != -1 {
		t.Errorf("%d missing, and no error", missing)
	}
	a.failing = ""
	if missing, listed := a.scan(t); missing != 0 || listed > 101+parallelListings+minRelisted {
		t.Errorf("%d missing, %d listed", missing, listed)
	}
}

func TestIndexBelongsToOneArchive(t *testing.T) {
	const config, archive = "repo1-path=/a\n", "archive/orders/17-1"
	own, x := NewStore("", config, 1, archive, "7"), &Index{}
	x.remember(entry{Dir: 1})
	for name, other := range map[string]Store{
		"the same":        NewStore("", config+"repo1-retention-full=3\nrepo2-path=/b\n", 1, archive, "7"),
		"a directory":     NewStore("", "repo1-path=/b\n", 1, archive, "7"),
		"a bucket":        NewStore("", config+"repo1-s3-bucket=b\n", 1, archive, "7"),
		"a major upgrade": NewStore("", config, 1, "archive/orders/18-2", "7"),
		"a new cluster":   NewStore("", config, 1, archive, "8"),
	} {
		if dirs := other.Decode(own.Encode(x)).dirs; (len(dirs) == 1) != (name == "the same") ||
			(other.Local == "") != (name == "a bucket") {
			t.Errorf("%s: %v in %q", name, dirs, other.Local)
		}
	}
}

func TestRememberedDirectoryEndsWithItsTimeline(t *testing.T) {
	a, b := &fakeArchive{bits: 30, lost: dirName(0) + "00000001"}, &fakeArchive{bits: 30}
	l := Lister{Path: Path{wal.History{Timeline: 1}, 30}, Index: &Index{}, Repositories: []ReadDir{a.readDir, b.readDir}}
	dirs := []string{dirName(0), dirName(1)}
	if has, err := l.List(t.Context(), dirs); !slices.Equal(has, Ranges{{0, 7, 1, 1}}) || b.listed.Load() != 1 {
		t.Errorf("the second repository fills the gap: %v, %v", has, err)
	}
	l.History = wal.History{Timeline: 2, Ancestors: []wal.Ancestor{{Timeline: 1, End: 6 << 30}}}
	if has, err := l.List(t.Context(), dirs); !slices.Equal(has, Ranges{{0, 5, 1, 1}}) {
		t.Errorf("%v, %v", has, err)
	}
}
