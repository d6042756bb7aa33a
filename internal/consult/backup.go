package consult

import (
	"context"
	"encoding/json"

	"github.com/pgrun/pgrun/internal/gauge"
)

// AwaitIdle is the action that waits for the work which would make runner.ActionIdle refuse. The controller runs it
// itself, since a consultation must be brief.
const AwaitIdle = "await-idle"

// ReadBackupGauge returns how far a running backup is, if a host reports one.
func ReadBackupGauge(ctx context.Context) (reading gauge.Reading, isKnown bool) {
	answers, _ := FromContext(ctx).Hosts(ctx, BackupGauge) // there are none with --local
	for _, a := range answers {
		if json.Unmarshal([]byte(a.Facts[BackupGauge]), &reading) == nil {
			return reading, true
		}
	}
	return gauge.Reading{}, false
}
