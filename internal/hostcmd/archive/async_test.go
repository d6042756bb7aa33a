package archive

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// waitsOnce is an archive-push whose first call gets no result. It fails after its archive-timeout.
const waitsOnce = `echo >>tries; mkdir waited 2>/dev/null || exit 0
for second in 1 2 3 4 5 6; do sleep 1 >&- 2>&-; done; exit 82`

func TestPushWithoutItsBackgroundProcessIsStartedAgain(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct {
		repositories int
		file         string
		isHeld       bool
		wantCode     int
		wantTries    int
	}{
		"it has lost the race for the lock": {repositories: 1, wantTries: 2},
		"it was killed":                     {repositories: 1, file: "run/orders-archive-1.lock", wantTries: 2},
		"one of two is gone":                {repositories: 2, wantTries: 3},
		"it has failed": {
			repositories: 1, file: "spool/archive/orders/out/global.error", wantCode: 82, wantTries: 1,
		},
		"it is slow": {
			repositories: 1, file: "run/orders-archive-1.lock", isHeld: true, wantCode: 82, wantTries: 1,
		},
		"it is slow, in 2.45": {
			repositories: 1, file: "run/orders-archive.lock", isHeld: true, wantCode: 82, wantTries: 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newServer(t, x.repositories)
			s.addSegment(segmentName(1, 0, 7), ".ready")
			s.fakeProgram("pgbackrest", waitsOnce)
			if x.file != "" {
				s.writeFile(x.file, "")
			}
			if x.isHeld {
				s.holdLock(x.file)
			}
			out, code := s.runHelper("wal", "push", "pg_wal/"+segmentName(1, 0, 7))
			if tries := len(s.readFile("tries")); code != x.wantCode || tries != x.wantTries {
				t.Errorf("exit code %d after %d tries, want %d after %d: %s", code, tries, x.wantCode, x.wantTries, out)
			}
		})
	}
}

func (s *server) holdLock(name string) {
	file, err := os.Open(filepath.Join(s.dir, name))
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { _ = file.Close() })
	if err := unix.Flock(int(file.Fd()), unix.LOCK_EX); err != nil {
		s.Fatal(err)
	}
}
