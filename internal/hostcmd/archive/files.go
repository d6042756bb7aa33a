package archive

import (
	"encoding/binary"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/host/diskfree"
	"github.com/pgrun/pgrun/internal/host/postmaster"
	"github.com/pgrun/pgrun/internal/pg/wal"
)

// In this package, times are whole seconds. Paths are relative to the data directory, where PostgreSQL runs its
// commands.

// statFile returns the zero value for a missing file.
func statFile(path string) (s unix.Stat_t, found bool) {
	if err := unix.Stat(path, &s); err != nil {
		return unix.Stat_t{}, false
	}
	return s, true
}

func fileSize(path string) int64 {
	s, _ := statFile(path)
	return s.Size
}

func modTime(path string) int64 {
	s, _ := statFile(path)
	return s.Mtim.Sec
}

// touchFile creates an empty file with the current time. Errors are ignored, because the file is only a hint that lets
// later calls skip a wait.
func touchFile(path string) { _ = os.WriteFile(path, nil, 0o666) }

func appendTo(path, text string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o666)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.WriteString(text)
	return err
}

// stoppingSince returns when the server began to shut down, or 0 if it is not shutting down.
func stoppingSince() int64 {
	if file, _ := postmaster.ReadLocal("."); file.Status != "stopping" {
		return 0
	}
	return modTime("postmaster.pid")
}

// listUnarchived returns the names of the files that are not archived yet, in order.
func listUnarchived() (names []string, err error) {
	entries, err := os.ReadDir("pg_wal/archive_status")
	for _, e := range entries {
		if name, ready := strings.CutSuffix(e.Name(), ".ready"); ready && e.Name()[0] != '.' {
			names = append(names, name)
		}
	}
	return names, err
}

// findNewestSegment returns the last name of a segment in a directory, or "".
func findNewestSegment(dir string) (newest string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if wal.IsSegment(e.Name()) {
			newest = e.Name()
		}
	}
	return newest
}

// readHistory reads a timeline's history file. The first timeline has none. What cannot be read is left out.
func readHistory(file string, timeline int) wal.History {
	history, _ := wal.ParseHistory(timeline, osfile.Text(file))
	return history
}

// dataOf extracts the data directory from the absolute path of a WAL file. Patroni passes such a path when it archives
// a former leader's WAL.
func dataOf(file string) (data string, absolute bool) {
	i := strings.LastIndex(file, "/pg_wal/")
	return file[:max(i, 0)], i > 0 && file[0] == '/'
}

// systemIdentifier reads the cluster's system identifier from a pg_control file.
func systemIdentifier(control string) (string, error) {
	text, err := os.ReadFile(control)
	if err != nil {
		return "", err
	}
	if len(text) < 8 {
		return "", fmt.Errorf("%s is truncated", control)
	}
	return strconv.FormatUint(binary.NativeEndian.Uint64(text), 10), nil
}

// diskSpace returns the free and total MiB of the WAL disk.
func diskSpace() (free, all float64, known bool) {
	df := diskfree.Of("pg_wal/", diskfree.Free, diskfree.Size)
	disks, err := df.Parse(string(captureOutput(df.Argv()...)))
	if err != nil {
		return 0, 0, false
	}
	return float64(disks[0].Free) / (1 << 20), float64(disks[0].Size) / (1 << 20), true
}
