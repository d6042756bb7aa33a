package archive

import (
	"encoding/binary"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// Times are in whole seconds here, and paths are relative to the data folder, in which PostgreSQL runs its commands.

// stat returns the zero value for a file that is not there.
func stat(path string) (s unix.Stat_t, there bool) {
	if err := unix.Stat(path, &s); err != nil {
		return unix.Stat_t{}, false
	}
	return s, true
}

func exists(path string) bool {
	_, there := stat(path)
	return there
}

func size(path string) int64 {
	s, _ := stat(path)
	return s.Size
}

func modified(path string) int64 {
	s, _ := stat(path)
	return s.Mtim.Sec
}

// mark makes an empty file of this moment. It only spares later calls some waiting, so it may fail.
func mark(path string) { _ = os.WriteFile(path, nil, 0o666) }

func appendTo(path, text string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o666)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.WriteString(text)
	return err
}

// stopping returns since when the server stops, 0 if it does not.
func stopping() int64 {
	text, _ := os.ReadFile("postmaster.pid")
	if !strings.Contains("\n"+string(text), "\nstopping") {
		return 0
	}
	return modified("postmaster.pid")
}

// waiting returns the names of the files that are not archived yet, in order.
func waiting() (names []string, err error) {
	entries, err := os.ReadDir("pg_wal/archive_status")
	for _, e := range entries {
		if name, ready := strings.CutSuffix(e.Name(), ".ready"); ready && e.Name()[0] != '.' {
			names = append(names, name)
		}
	}
	return names, err
}

func isSegment(name string) bool {
	return len(name) == 24 && strings.Trim(name, "0123456789ABCDEF") == ""
}

// hex returns 0 for what is no number.
func hex(digits string) int64 {
	n, _ := strconv.ParseInt(digits, 16, 64)
	return n
}

// timelineOf returns the digits of the timeline in the name of a segment or a history.
func timelineOf(name string) string { return name[:min(8, len(name))] }

var switchLine = regexp.MustCompile(`(?m)^(\d+)\t([0-9A-F]+)/([0-9A-F]+)`)

// switches returns the lines of a history, as the timeline and the two halves of the LSN at which it ends.
func switches(history []byte) [][]string {
	return switchLine.FindAllStringSubmatch(string(history), -1)
}

// dataOf returns the data folder in the path of a WAL file from the root, as Patroni gives it for a former leader.
func dataOf(file string) (data string, absolute bool) {
	i := strings.LastIndex(file, "/pg_wal/")
	return file[:max(i, 0)], i > 0 && file[0] == '/'
}

// systemIdentifier reads the beginning of pg_control.
func systemIdentifier(control string) (string, error) {
	text, err := os.ReadFile(control)
	if err != nil {
		return "", err
	}
	if len(text) < 8 {
		return "", fmt.Errorf("%s is cut short", control)
	}
	return strconv.FormatUint(binary.NativeEndian.Uint64(text), 10), nil
}

// disk returns how many MiB are free on the disk of the WAL, and how many it has.
func disk() (free, all float64, known bool) {
	_, figures, _ := strings.Cut(string(output("df", "--output=avail,size", "--block-size=1M", "pg_wal/")), "\n")
	_, err := fmt.Sscan(figures, &free, &all)
	return free, all, err == nil
}
