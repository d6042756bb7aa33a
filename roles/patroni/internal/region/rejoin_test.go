package region_test

import (
	"testing"
	"time"

	"github.com/pgrun/pgrun/roles/internal/regions"
)

func TestRejoinOfAStandbyThatOnlyRetriesToStream(t *testing.T) {
	for _, interval := range []time.Duration{time.Second, 1800 * time.Millisecond, 5 * time.Second} {
		inWorld(t, func(_ *testing.T, w *world) {
			var retried time.Time
			w.before = func(action string) bool {
				retried = time.Now() // each action begins during an attempt
				return action != regions.Verify
			}
			w.milan.isRejected = func() bool { return time.Since(retried)%interval > 50*time.Millisecond }
			w.runPlaybook(rejoin, "--check").wantSuccess("db4: its data is set aside")
			w.runPlaybook(rejoin, "consent=milan").wantSuccess("former data is kept in " + w.member("db4").dataDir())
			w.wantPrimary("db1")
		})
	}
}
