package archive

import (
	"path/filepath"
	"strings"
	"testing"
)

// inherits returns what a new leader is to archive. Timeline 2 begins in segment 8.
func inherits(t *testing.T, queueMB int64) string {
	t.Helper()
	s := newServer(t, 1)
	s.QueueMB = queueMB
	s.write("pg_wal/00000002.history", "1\t0/8000060\tno recovery target specified\n")
	s.write("pg_wal/archive_status/00000002.history.done", "")
	for name, state := range map[string]string{
		segment(1, 0, 4): "", segment(1, 0, 5): ".done", segment(1, 0, 6): ".done", segment(1, 0, 7): ".done",
		segment(1, 0, 8): ".done", segment(2, 0, 8): ".done", segment(2, 0, 9): ".ready",
	} {
		s.segment(name, state)
	}
	if out, code := s.try("archive-inherited"); code != 0 {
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

// If more waits than queue_max_mb, pgBackRest drops all of it.
func TestInheritedWAL(t *testing.T) {
	some := segment(1, 0, 6) + " " + segment(1, 0, 7) + " 00000002.history " + segment(2, 0, 9)
	for queue, want := range map[int64]string{4096: segment(1, 0, 4) + " " + segment(1, 0, 5) + " " + some, 256: some} {
		if got := inherits(t, queue); got != want {
			t.Errorf("%d MiB: %s, want %s", queue, got, want)
		}
	}
}
