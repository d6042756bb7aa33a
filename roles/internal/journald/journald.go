// Package journald reads from journald what a unit has logged since a given time. Older lines may describe a fault that
// has since been repaired.
package journald

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
)

// Read returns the last lines that a unit has logged since the given time, which may be zero. If journald cannot be
// read, it returns no lines and no error, because the lines only add detail to a known failure.
func Read(ctx context.Context, r modules.Reader, unit string, since time.Time) []string {
	return readLines(ctx, r, "--unit="+unit, since)
}

// ReadKernel is like Read, for the kernel's messages since the boot.
func ReadKernel(ctx context.Context, r modules.Reader) []string {
	return readLines(ctx, r, "--dmesg", time.Time{})
}

// ReadTagged is like Read, by syslog identifier. journald cannot tell the unit of a process that has already exited.
func ReadTagged(ctx context.Context, r modules.Reader, identifier string, since time.Time) []string {
	return readLines(ctx, r, "SYSLOG_IDENTIFIER="+identifier, since)
}

// FindLast is like Read, for the last line that matches a pattern, however long ago that was. It returns "" for none.
func FindLast(ctx context.Context, r modules.Reader, unit string, since time.Time, pattern string) string {
	// Without --reverse, systemd before 252 searches only the last line.
	result, err := r.Query(ctx, modules.Command{Argv: []string{
		"journalctl", "--no-pager", "--quiet", "--output=cat", "--unit=" + unit, fmt.Sprintf("--since=@%d", since.Unix()),
		"--reverse", "--lines=1", "--grep=" + pattern,
	}})
	if err != nil { // also if nothing matches
		return ""
	}
	return strings.TrimSpace(string(result.Stdout))
}

func readLines(ctx context.Context, r modules.Reader, filter string, since time.Time) []string {
	argv := []string{"journalctl", "--no-pager", "--quiet", "--output=cat", filter, "--lines=4000"}
	if !since.IsZero() {
		argv = append(argv, fmt.Sprintf("--since=@%d.%06d", since.Unix(), since.Nanosecond()/1000))
	}
	result, err := r.Query(ctx, modules.Command{Argv: argv})
	if err != nil {
		return nil
	}
	var lines []string
	for line := range strings.Lines(string(result.Stdout)) {
		lines = append(lines, strings.TrimSpace(line))
	}
	return lines
}

// Deaths counts the failures of the unit that systemd logged, and returns the lines of the last failed run.
func Deaths(lines []string, unit string) (count int, last []string) {
	begin := 0
	for i, line := range lines {
		if strings.HasPrefix(line, "Starting "+unit) || strings.HasPrefix(line, "Stopped "+unit) {
			begin = i + 1 // an earlier run has ended without a failure
		}
		if strings.HasPrefix(line, unit+": Failed with result") {
			// A start that systemd has refused is no run: the service's own error is in the one before.
			if run := lines[begin : i+1]; last == nil || !slices.ContainsFunc(run, isRefusedStart) {
				last = run
			}
			count, begin = count+1, i+1
		}
	}
	return count, last
}

func isRefusedStart(line string) bool {
	return strings.Contains(line, ": Start request repeated too quickly")
}

// Matching returns the last lines that match, without duplicates.
func Matching(lines []string, pattern *regexp.Regexp, limit int) []string {
	var found []string
	for _, line := range slices.Backward(lines) {
		if len(found) < limit && pattern.MatchString(line) && !slices.Contains(found, line) {
			found = append(found, line)
		}
	}
	slices.Reverse(found)
	return found
}
