package backup

import (
	"testing"

	"github.com/pgrun/pgrun/internal/pg/wal"
)

func TestBuffersFollowTheWALToReplay(t *testing.T) {
	readMemory := func(string) ([]byte, error) { return []byte("MemTotal: 67108864 kB\nMemAvailable: 67108864 kB\n"), nil }
	for bytes, want := range map[int64]string{0: "256MB", 512 << 20: "2048MB", 1 << 40: "8192MB"} {
		var test restoreTest
		test.backup.Archive.Start = wal.NewSegment(1, 256, 16<<20).String()
		test.stopAt.Store(4<<30 + bytes)
		if got := test.sizeBuffers(readMemory); got != want {
			t.Errorf("%d bytes of WAL get %s, want %s", bytes, got, want)
		}
	}
}
