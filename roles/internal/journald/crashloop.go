package journald

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/modules"
)

// maxQuotedLines is how many of its last lines an error quotes for a unit that has logged no error.
const maxQuotedLines = 5

// CrashLoop returns a Failed function for modules.Until. The function ends the wait when one of the units has failed
// twice since the first check. One failure is not enough, because the failed process may have read its files before
// this run repaired them.
func CrashLoop(host string, units ...string) func(context.Context, modules.Reader) error {
	var first time.Time
	return func(ctx context.Context, r modules.Reader) error {
		if first.IsZero() {
			first = time.Now()
		}
		for _, name := range units {
			if err := checkCrashLoop(ctx, r, linux.UnitName(name), first); err != nil {
				return modules.Hopeless(modules.Hint(err, "%s", NoCure(host, name)))
			}
		}
		return nil
	}
}

func checkCrashLoop(ctx context.Context, r modules.Reader, unit string, first time.Time) error {
	state, err := r.Unit(ctx, unit)
	if err != nil {
		return nil //nolint:nilerr // the wait continues, and reports what is missing
	}
	since, needed := first, 2
	if state.ActiveState == "failed" { // systemd no longer restarts it
		since, needed = platform.Began(ctx), 1
	}
	count, last := Deaths(Read(ctx, r, unit, since), unit)
	if count < needed {
		return nil
	}
	return fmt.Errorf("%s keeps failing: %s", unit, strings.Join(ExplainExit(last), "; "))
}

// ExplainExit returns the lines of a failed run that say why it failed: its errors, or else its last words.
func ExplainExit(run []string) (messages []string) {
	hasError := slices.ContainsFunc(run, func(line string) bool {
		_, level := parseLine(line)
		return level >= failure
	})
	if hasError {
		return Errors(run)
	}
	if words := findLastWords(run, maxQuotedLines-1); len(words) > 0 { // systemd may have logged many lines since
		return append(words, Matching(run, exitLine, 1)...)
	}
	for _, line := range run[max(0, len(run)-maxQuotedLines):] {
		message, _ := parseLine(line)
		messages = append(messages, cmp.Or(message, Clean(line)))
	}
	return messages
}
