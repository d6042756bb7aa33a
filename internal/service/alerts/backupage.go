package alerts

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
)

// elapseLine matches a line of `systemd-analyze calendar` with a time at which a timer fires.
var elapseLine = regexp.MustCompile(`(?m)^ +(?:Next|Iter)[^:]*: \w+ (\S+ \S+) UTC$`)

const (
	// backupDuration is the time allowed for a backup to complete.
	backupDuration = 2 * time.Hour
	// calendarIterations is how many firings of each timer are examined: a week's worth for an hourly timer.
	calendarIterations = "200"
)

// BackupAge returns how old the newest backup may be, given the calendar expressions of the backup timers. That is the
// longest gap between two backups, plus the time that a backup takes. 0 means no limit.
func BackupAge(ctx context.Context, r modules.Reader, calendars []string) (time.Duration, error) {
	if len(calendars) == 0 {
		return 0, nil
	}
	// Start from a fixed day, so that the result is stable.
	argv := append([]string{"systemd-analyze", "calendar", "--iterations=" + calendarIterations,
		"--base-time=2024-01-01 UTC",
		"--"}, calendars...)
	out, err := r.Query(ctx, modules.Command{Argv: argv, Env: []string{"TZ=UTC"}})
	if err != nil {
		return 0, fmt.Errorf("cannot evaluate the backup schedule: %w", err)
	}
	var all []time.Time
	var known time.Time // the firings of all timers are known up to this time
	for _, timer := range strings.Split(string(out.Stdout), "Normalized form:")[1:] {
		var last time.Time
		for _, found := range elapseLine.FindAllStringSubmatch(timer, -1) {
			if last, err = time.Parse(time.DateTime, found[1]); err != nil {
				return 0, fmt.Errorf("cannot evaluate the backup schedule: %w", err)
			}
			all = append(all, last)
		}
		if known.IsZero() || !last.IsZero() && last.Before(known) {
			known = last
		}
	}
	slices.SortFunc(all, time.Time.Compare)
	var maxGap time.Duration
	for i := 1; i < len(all) && !all[i].After(known); i++ {
		maxGap = max(maxGap, all[i].Sub(all[i-1]))
	}
	if maxGap == 0 {
		return 0, nil // the schedule does not repeat
	}
	return maxGap + backupDuration, nil
}
