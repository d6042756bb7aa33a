package settings

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/pgrun/pgrun/internal/host/diskfree"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// TempLimit is the default of temp_file_limit in MB, or 0 for none. Only the bootstrap gives a cluster one: on an
// existing cluster it could end queries that have always worked.
type TempLimit int64

const (
	minTempLimit TempLimit = 256
	maxTempLimit TempLimit = 1536 << 10 // PostgreSQL accepts less than 2 TB

	// tempLimitKey holds the default under RecordKey, also while the inventory overrides it.
	tempLimitKey = "temp_file_limit_mb"
)

// MeasureTempLimit returns the limit for this member's largest data disk. A database in a tablespace has its temporary
// files there.
func MeasureTempLimit(ctx context.Context, o *runner.Observer) (TempLimit, error) {
	var largest int64
	for _, dir := range append(runner.Section[*postgres.Role](o.View).Locations(), member.Paths(o.View).Data) {
		size, err := diskfree.ReadSize(ctx, o, dir)
		if err != nil {
			return 0, fmt.Errorf("cannot determine the size of the disk: %w", err)
		}
		largest = max(largest, size)
	}
	return deriveTempLimit(largest), nil
}

// deriveTempLimit returns between a third and a half of a disk. An index build needs room for the table, the sort and
// the index, so its sort stays below a third. The steps are coarse, so that a slight change of size changes nothing.
func deriveTempLimit(disk int64) TempLimit {
	half, limit := min(TempLimit(disk>>20)/2, maxTempLimit), minTempLimit
	for limit*2 <= half {
		limit *= 2
	}
	if limit*3/2 <= half {
		return limit * 3 / 2
	}
	return limit
}

// WithTempLimit returns the settings with the default, unless they set or remove temp_file_limit.
func (s Map) WithTempLimit(limit TempLimit) Map {
	if limit == 0 {
		return s
	}
	return Map{
		"postgresql": Map{"parameters": Map{"temp_file_limit": fmt.Sprintf("%dMB", limit)}},
		RecordKey:    Map{tempLimitKey: strconv.FormatInt(int64(limit), 10)},
	}.With(s)
}

// ParseTempLimit returns the default that a dynamic configuration has recorded.
func ParseTempLimit(config []byte) TempLimit {
	var live Map
	_ = json.Unmarshal(config, &live) // it then has none
	return Wanted{}.chooseTempLimit(live)
}

// chooseTempLimit never lowers the default, or leaders with different disks would change it back and forth.
func (w Wanted) chooseTempLimit(live Map) TempLimit {
	record, _ := live[RecordKey].(map[string]any)
	recorded, _ := strconv.ParseInt(rest.Meaning(record[tempLimitKey]), 10, 64) // 0 on a cluster without the default
	if recorded <= 0 {
		return 0
	}
	return min(max(TempLimit(recorded), w.TempLimit), maxTempLimit)
}
