package memberwatch

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
)

// lockDetail matches "Process holding the lock: 7. Wait queue: 8, 9." by its punctuation, which most translations keep.
// Only the detail of a line of the level LOG counts, since a statement may have any text.
var lockDetail = regexp.MustCompile(
	`"error_severity":"LOG",.*"detail":"[^"\d]+: ?(\d+)[\d, ]*\. [^"\d]+: ?([\d, ]+)\.?"`)

// FindLockHolder returns the process that another waits for, as log_lock_waits has last reported it in the JSON log,
// or 0.
func (m Member) FindLockHolder(ctx context.Context, r modules.Reader, waiter int) int {
	for _, line := range slices.Backward(m.serverLog(ctx, r, journald.Recently())) {
		match := lockDetail.FindStringSubmatch(line)
		if match != nil && slices.Contains(strings.Split(match[2], ", "), strconv.Itoa(waiter)) {
			holder, _ := strconv.Atoi(match[1])
			return holder
		}
	}
	return 0
}
