package prefetch

import (
	"os"

	"golang.org/x/sys/unix"
)

// startWriteback does not wait for the result. An fsync would take a write error away from PostgreSQL's own.
func startWriteback(file string) {
	f, err := os.Open(file)
	if err != nil { // it was delivered meanwhile
		return
	}
	defer f.Close()
	_ = unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE)
}
