package region_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/roles/internal/state/regionstate"
)

func TestRejoinOfAStandbyThatOnlyRetriesToStream(t *testing.T) {
	for _, interval := range []time.Duration{time.Second, 1800 * time.Millisecond, 5 * time.Second} {
		inWorld(t, func(_ *testing.T, w *world) {
			var retried time.Time
			w.before = func(action string) bool {
				retried = time.Now() // each action begins during an attempt
				return action != regionstate.Verify
			}
			w.milan.isRejected = func() bool { return time.Since(retried)%interval > 50*time.Millisecond }
			w.runPlaybook(rejoin, "--check").wantSuccess("db4: its data is set aside")
			w.runPlaybook(rejoin, "consent=milan").wantSuccess("former data is kept in " + w.member("db4").dataDir())
			w.wantPrimary("db1")
		})
	}
}

// After a restore of the source, Patroni may rewind the standby leader, and leave its replicas ahead of the fork.
func TestRejoinOfAStandbyWhoseReplicaIsOnAnAbandonedTimeline(t *testing.T) {
	for promotions, isNeeded := range map[int]bool{0: false, 2: true} {
		inWorld(t, func(t *testing.T, w *world) {
			w.before = func(action string) bool { return action != regionstate.Verify }
			w.member("db1").promotions, w.member("db4").promotions = promotions, promotions
			w.member("db5").isStuck = true
			w.runPlaybook(rejoin, "consent=milan").wantSuccess()
			if log := w.member("db5").Log(); strings.Contains(log, "mv ") != isNeeded {
				t.Errorf("%d timelines behind, its data should be set aside (%t):\n%s", promotions, isNeeded, log)
			}
		})
	}
}

func TestRejoinKeepsAStandbyWhoseReplicaReportsNoTimeline(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.before = func(action string) bool { return action != regionstate.Verify }
		w.member("db5").isStuck, w.member("db5").promotions = true, -1
		w.runPlaybook(rejoin, "consent=milan").wantSuccess()
		if log := w.member("db5").Log(); strings.Contains(log, "mv ") {
			t.Errorf("its data was set aside:\n%s", log)
		}
	})
}

func TestRejoinKeepsAStandbyWhoseSourceFailsAfterTheCheck(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.before = func(action string) bool {
			if action == regionstate.Begin {
				w.stopMembers(w.paris)
			}
			return action != regionstate.Verify
		}
		result := w.runPlaybook(rejoin, "consent=milan")
		if standby := w.member("db4"); !standby.runs || strings.Contains(standby.Log(), "mv ") || w.milan.readState() != "" {
			t.Errorf("milan was stopped or its data moved; the procedure state is %q", w.milan.readState())
		}
		result.wantRefused("no member of paris responds as the primary")
	})
}

func TestRejoinNeitherAddsNorDropsTheTempLimit(t *testing.T) {
	for _, recorded := range []string{"null", `"512"`} {
		inWorld(t, func(t *testing.T, w *world) {
			w.splitBrain()
			w.isCut = false
			key, patch := w.paris.key("config"), `{"pgrun": {"temp_file_limit_mb": `+recorded+`}}`
			w.paris.etcd.Put(key, string(mergeJSON([]byte(w.paris.etcd.Value(key)), []byte(patch))), 0)
			w.runPlaybook(rejoin, "consent=paris").wantSuccess()
			if config := w.paris.etcd.Value(key); strings.Contains(config, `"temp_file_limit"`) != (recorded != "null") {
				t.Errorf("with %s recorded: %s", recorded, config)
			}
		})
	}
}
