package inert

import (
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/internal/host/procfs"
	"github.com/pgrun/pgrun/internal/hostcmd/memory"
)

const (
	// MemoryPerBuffer is the least ratio of memory to shared_buffers.
	MemoryPerBuffer = 8
	minBuffers      = 128 << 20
	// maxBuffers keeps the replay of DROP and TRUNCATE fast, each of which may scan all buffers.
	maxBuffers = 16 << 30
)

// SizeBuffers returns the shared_buffers of a server that replays WAL beside others: an eighth of the memory, but
// no more than a quarter of what is available. total is in bytes, or 0 for what the kernel reports.
func SizeBuffers(total int64, readFile func(path string) ([]byte, error)) string {
	text, _ := readFile("/proc/meminfo") // without it, the server gets the minimum
	kib := procfs.ParseMeminfo(text)
	size := min(memory.ReadTotal(readFile)/MemoryPerBuffer, (kib["MemAvailable:"]<<10)/4, maxBuffers)
	if total > 0 {
		size = min(size, total/MemoryPerBuffer)
	}
	// With strict overcommit, even untouched buffers are taken from the queries of the server that serves.
	if mode, _ := readFile("/proc/sys/vm/overcommit_memory"); strings.TrimSpace(string(mode)) == "2" {
		size = min(size, ((kib["CommitLimit:"]-kib["Committed_AS:"])<<10)/4)
	}
	return fmt.Sprint(max(size, minBuffers)>>20, "MB")
}
