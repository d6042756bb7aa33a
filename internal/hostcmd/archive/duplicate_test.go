package archive

import (
	"encoding/binary"
	"fmt"
	"path/filepath"
	"testing"
)

// buildSegment has a page for each letter: 0 is zeros, r is left in a recycled file, and any other is WAL.
func buildSegment(pages string) string {
	segment := make([]byte, len(pages)*walPageSize)
	for i, letter := range []byte(pages) {
		page, start := segment[i*walPageSize:], uint64(11<<24)
		switch letter {
		case '0':
			continue
		case 'r':
			start = 1 << 24
		}
		binary.NativeEndian.PutUint64(page[pageAddressOffset:], start+uint64(i*walPageSize))
		page[walPageSize-1] = letter
	}
	return string(segment)
}

func TestDuplicateCountsOnlyIfItsWALIsArchived(t *testing.T) {
	for name, c := range map[string]struct {
		own, archived     string
		pushCode, getCode int
		isDone            bool
	}{
		"stale padding here":           {"ab0r", "ab00", exitDuplicate, 0, true},
		"stale padding in the archive": {"ab00", "abrr", exitDuplicate, 0, true},
		"diverged WAL":                 {"ab00", "ac00", exitDuplicate, 0, false},
		"more WAL here":                {"abcd", "abc0", exitDuplicate, 0, false},
		"a short copy":                 {"ab00", "ab", exitDuplicate, 0, false},
		"another segment":              {"rrrr", "ab00", exitDuplicate, 0, false},
		"an unreadable archive":        {"ab0r", "ab00", exitDuplicate, 103, false},
		"another error":                {"ab0r", "ab00", 82, 0, false},
	} {
		for _, repositories := range []int{1, 2} {
			t.Run(fmt.Sprint(name, "/", repositories), func(t *testing.T) {
				s, segment := newServer(t, repositories), segmentName(2, 0, 11)
				s.addSegment(segment, ".ready")
				s.writeFile("pg_wal/"+segment, buildSegment(c.own))
				s.writeFile("spool/archived", buildSegment(c.archived))
				s.fakeProgram("pgbackrest", fmt.Sprintf(`[ $1 = archive-get ] || exit %d
for to; do :; done; cp spool/archived "$to"; exit %d`, c.pushCode, c.getCode))
				if out, code := s.runHelper("wal", "push", "pg_wal/"+segment); (code == 0) != c.isDone {
					t.Errorf("exit %d, want done = %t:\n%s", code, c.isDone, out)
				}
				if left, _ := filepath.Glob(s.Spool + "/*" + segment); len(left) > 0 {
					t.Errorf("%q is left", left)
				}
			})
		}
	}
}

func TestDuplicateCountsIfItsTimelineHasEnded(t *testing.T) {
	const history = "1\t0/50000A0\tx\n\n3\t0/B0000A0\tx\n" // of timeline 4
	for name, c := range map[string]struct {
		file, history      string
		timeline, pushCode int
		isDone             bool
	}{
		"the last segment of a timeline":    {segmentName(3, 0, 11), history, 4, exitDuplicate, true},
		"the same as a partial one":         {segmentName(3, 0, 11) + ".partial", history, 4, exitDuplicate, true},
		"a diverged segment after it":       {segmentName(1, 0, 6), history, 4, exitDuplicate, true},
		"an abandoned timeline":             {segmentName(2, 0, 6), history, 4, exitDuplicate, true},
		"a segment that a restore replays":  {segmentName(3, 0, 10), history, 4, exitDuplicate, false},
		"the current timeline":              {segmentName(4, 0, 11), history, 4, exitDuplicate, false},
		"a history that the server ignores": {segmentName(3, 0, 11), history, 3, exitDuplicate, false},
		"an empty history":                  {segmentName(3, 0, 11), "", 4, exitDuplicate, false},
		"another error":                     {segmentName(3, 0, 11), history, 4, 82, false},
	} {
		for _, repositories := range []int{1, 2} {
			t.Run(fmt.Sprint(name, "/", repositories), func(t *testing.T) {
				s := newServer(t, repositories)
				s.addSegment(c.file, ".ready")
				s.addSegment(segmentName(c.timeline, 0, 12), ".done")
				s.writeFile("pg_wal/00000004.history", c.history)
				s.fakeProgram("pgbackrest", fmt.Sprint("exit ", c.pushCode))
				if out, code := s.runHelper("wal", "push", "pg_wal/"+c.file); (code == 0) != c.isDone {
					t.Errorf("exit %d, want done = %t:\n%s", code, c.isDone, out)
				}
			})
		}
	}
}
