package repo

import (
	"context"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/pg/walindex"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// largeArchive has complete directories of four segments, and a backup in the first.
type largeArchive struct {
	*fake.Host
	info   Stanza
	dirs   []string
	lost   string
	listed atomic.Int64
}

func newLargeArchive(count int) *largeArchive {
	a := &largeArchive{Host: fake.New()}
	for block := range count {
		a.dirs = append(a.dirs, fmt.Sprintf("00000001%08X", block))
	}
	s, b := stanzaWithBackup()
	b.Label, b.LSN.Start, b.Archive.Start, b.Archive.Stop = "a", "0/40000028", a.dirs[0]+"00000001", a.dirs[0]+"00000001"
	s.Backups, s.Archive[0].Max = []Backup{b}, a.dirs[count-1]+"00000003"
	a.info = s
	return a
}

func (a *largeArchive) Query(_ context.Context, c modules.Command) (*modules.Result, error) {
	dir, text := path.Base(c.Argv[len(c.Argv)-1]), "a"
	if dir == "17-1" {
		_, filter, _ := strings.Cut(c.Argv[len(c.Argv)-2], "--filter=")
		matches := regexp.MustCompile(filter).MatchString
		text = strings.Join(slices.DeleteFunc(slices.Clone(a.dirs), func(name string) bool { return !matches(name) }), "\n")
	} else if walindex.IsDir(dir) {
		a.listed.Add(1)
		text = `{".":{}`
		for i := range 4 {
			if name := fmt.Sprintf("%s%08X", dir, i); name != a.lost {
				text += `,"` + name + `-a":{"time":100}`
			}
		}
		text += "}"
	}
	return &modules.Result{Stdout: []byte(text[:min(len(text), maxOutput)])}, nil
}

// saveIndex stands for a scan that ran when the archive had so many directories.
func (a *largeArchive) saveIndex(t *testing.T, count int) {
	opened := a.info.openRepository(a, Client{}, 1)
	opened.Bits, opened.History.Timeline = 30, 1
	l := opened.newLister(t.Context())
	if _, err := l.List(t.Context(), a.dirs[:count]); err != nil {
		t.Fatal(err)
	}
	store := walindex.NewStore(Client{}.Dir(), "", 1, opened.dirs[1], "7")
	a.Put(store.File, string(store.Encode(l.Index)))
	a.listed.Store(0)
}

func TestReachListsWhatTheScanHasNotSeen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newLargeArchive(14850)
		check := func(what, missing string, want int64) {
			reach, err := a.info.ReadReach(t.Context(), a, Client{}, 1)
			if listed := a.listed.Swap(0); reach.Until.IsZero() || reach.Missing != missing || listed != want {
				t.Errorf("%s: %+v after %d directories, %v", what, reach, listed, err)
			}
		}
		a.lost = a.dirs[100] + "00000002"
		a.saveIndex(t, len(a.dirs)-44)
		check("a gap", a.lost, 1)
		a.lost = ""
		check("it is mended", "", 1+44)
		a.saveIndex(t, len(a.dirs))
		a.lost = a.dirs[len(a.dirs)-2] + "00000002"
		check("new WAL is deleted", a.lost, newestDirs)
		gone := a.dirs[200]
		a.dirs = slices.Delete(a.dirs, 200, 201)
		check("a directory is deleted", gone+"00000000", 0)
		a.lost = a.dirs[100] + "00000002"
		time.Sleep(24 * time.Hour)
		check("no scan for a day", a.lost, 104)
	})
}

func TestRestoreListsOnceAndTrustsNoScan(t *testing.T) {
	a, ctx := newLargeArchive(1000), walindex.WithRun(t.Context(), &walindex.Run{})
	a.saveIndex(t, 1000)
	check := func(ctx context.Context, missing string, want int64) {
		t.Helper()
		got, _, err := a.info.GapBefore(ctx, a, Client{}, a.info.Backups[0], 0, Limit{LSN: 500 << 32})
		if err != nil {
			t.Fatal(err)
		}
		if listed := a.listed.Swap(0); got != missing || listed != want {
			t.Errorf("%q after %d directories", got, listed)
		}
	}
	if _, err := a.info.ReadReach(ctx, a, Client{}, 1); err != nil {
		t.Fatal(err)
	}
	check(ctx, "", newestDirs+504)
	check(ctx, "", 0)
	a.lost = a.dirs[100] + "00000002"
	check(walindex.Afresh(ctx), a.lost, 104)
	if periods, err := a.info.ReadPeriods(t.Context(), a, Client{}, 1); reachOf(periods).Missing != a.lost {
		t.Errorf("the periods by which backups are deleted: %v, %v", periods, err)
	}
	a.listed.Store(0)
	a.dirs = a.dirs[10:] // expired
	check(ctx, a.info.Backups[0].Archive.Start, 0)
}

func TestMoreDirectoriesThanOneOutputHolds(t *testing.T) {
	a := newLargeArchive(70000)
	opened := a.info.openRepository(a, Client{}, 1)
	names, err := opened.readDir(t.Context(), "")
	if slices.Sort(names); !slices.Equal(names, a.dirs) {
		t.Errorf("%d names, %v", len(names), err)
	}
}

func TestReportReadsALocalArchiveItself(t *testing.T) {
	a, c := newLargeArchive(2), Client{Stanza: "orders"}
	a.Put("/repo/archive/orders/17-1/00000002.history", "")
	for config, want := range map[string]string{"": "00000002.history", "repo1-host=backup1": a.dirs[0]} {
		a.Put(c.Config(), "repo1-path=/repo\n"+config)
		opened := a.info.openRepository(a, c.ForReport(), 1)
		if names, err := opened.readDir(t.Context(), ""); !slices.Contains(names, want) {
			t.Errorf("with %q: %s, %v", config, names, err)
		}
	}
}
