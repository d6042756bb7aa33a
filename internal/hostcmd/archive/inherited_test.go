package archive

import (
	"path/filepath"
	"strings"
	"testing"
)

// listInherited returns what a new leader is to archive. Timeline 2 begins in segment 8.
func listInherited(t *testing.T, queueMB int64) string {
	t.Helper()
	s := newServer(t, 1)
	s.QueueMB = queueMB
	s.writeFile("pg_wal/00000002.history", "1\t0/8000060\tno recovery target specified\n")
	s.writeFile("pg_wal/archive_status/00000002.history.done", "")
	for name, state := range map[string]string{
		segmentName(1, 0, 4): "", segmentName(1, 0, 5): ".done", segmentName(1, 0, 6): ".done", segmentName(1, 0, 7): ".done",
		segmentName(1, 0, 8): ".done", segmentName(2, 0, 8): ".done", segmentName(2, 0, 9): ".ready",
	} {
		s.addSegment(name, state)
	}
	if out, code := s.runHelper("archive-inherited"); code != 0 {
		t.Fatalf("%d\n%s", code, out)
	}
	names, err := filepath.Glob(s.dir + "/pg_wal/archive_status/*.ready")
	if err != nil {
		t.Fatal(err)
	}
	for i, name := range names {
		names[i] = strings.TrimSuffix(filepath.Base(name), ".ready")
	}
	return strings.Join(names, " ")
}

// If the queue exceeds queue_max_mb, pgBackRest drops all of it.
func TestInheritedWAL(t *testing.T) {
	some := segmentName(1, 0, 6) + " " + segmentName(1, 0, 7) + " 00000002.history " + segmentName(2, 0, 9)
	for queue, want := range map[int64]string{4096: segmentName(1, 0, 4) + " " + segmentName(1, 0, 5) + " " + some,
		256: some} {
		if got := listInherited(t, queue); got != want {
			t.Errorf("%d MiB: %s, want %s", queue, got, want)
		}
	}
}
