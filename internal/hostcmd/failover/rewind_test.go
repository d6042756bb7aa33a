package failover

import (
	"os"
	"path"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/pg/wal"
)

func TestFindFork(t *testing.T) {
	// history lists where each timeline from 1 on has ended.
	history := func(timeline int, ends ...wal.LSN) wal.History {
		h := wal.History{Timeline: timeline}
		for i, end := range ends {
			h.Ancestors = append(h.Ancestors, wal.Ancestor{Timeline: i + 1, End: end})
		}
		return h
	}
	for name, c := range map[string]struct {
		one, other wal.History
		want       wal.Ancestor
	}{
		"the same timeline":          {history(2, 100), history(2, 100), wal.Ancestor{}},
		"one promotion":              {history(1), history(2, 100), wal.Ancestor{Timeline: 1, End: 100}},
		"two promotions":             {history(1), history(3, 100, 200), wal.Ancestor{Timeline: 1, End: 100}},
		"a later timeline":           {history(2, 100), history(3, 100, 200), wal.Ancestor{Timeline: 2, End: 200}},
		"siblings":                   {history(2, 100), history(3, 90), wal.Ancestor{Timeline: 1, End: 90}},
		"siblings from one position": {history(2, 100), history(3, 100), wal.Ancestor{Timeline: 1, End: 100}},
		"siblings with one number":   {history(2, 90), history(3, 100, 200), wal.Ancestor{Timeline: 1, End: 90}},
	} {
		if got, reverse := findFork(c.one, c.other), findFork(c.other, c.one); got != c.want || reverse != c.want {
			t.Errorf("%s: got %+v and %+v, want %+v", name, got, reverse, c.want)
		}
	}
}

func TestOnlyOldWALWithoutLostCommitsExpires(t *testing.T) {
	const segment = "000000010000000000000003"
	data := path.Join(t.TempDir(), "main")
	cases := map[string]struct {
		file   string
		age    time.Duration
		isKept bool
	}{
		"recent": {segment, keepTime - time.Hour, true},
		"old":    {segment, keepTime + time.Hour, false},
		"lost":   {LossFile, 100 * keepTime, true},
	}
	for name, c := range cases {
		directory := path.Join(data+DiscardedSuffix, name)
		if err := os.MkdirAll(directory, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path.Join(directory, c.file), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(directory, time.Time{}, time.Now().Add(-c.age)); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 { // the second run removes what the first has left empty
		if err := ExpireDiscardedWAL(data); err != nil {
			t.Fatal(err)
		}
	}
	for name, c := range cases {
		if _, err := os.Stat(path.Join(data+DiscardedSuffix, name, c.file)); (err == nil) != c.isKept {
			t.Errorf("%s: want kept = %t, got %v", name, c.isKept, err)
		}
	}
}
