// Package journal reads what a unit has logged since a certain moment. Older lines may
// tell of a fault that has been repaired.
package journal

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
)

// Read returns a unit's last lines since a moment, which may be zero. A journal that cannot be
// read has none: it only explains what is known otherwise.
func Read(ctx context.Context, r modules.Reader, unit string, since time.Time) []string {
	argv := []string{"journalctl", "--no-pager", "--quiet", "--output=cat", "--unit=" + unit, "--lines=4000"}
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

// Deaths counts how often systemd found that the unit had failed, and returns the lines of
// the last life that ended so.
func Deaths(lines []string, unit string) (count int, last []string) {
	begin := 0
	for i, line := range lines {
		if strings.HasPrefix(line, unit+": Failed with result") {
			count, last, begin = count+1, lines[begin:i+1], i+1
		}
	}
	return count, last
}

// Matching returns the last lines that match, each once.
func Matching(lines []string, pattern *regexp.Regexp, most int) []string {
	var found []string
	for _, line := range slices.Backward(lines) {
		if len(found) < most && pattern.MatchString(line) && !slices.Contains(found, line) {
			found = append(found, line)
		}
	}
	slices.Reverse(found)
	return found
}
