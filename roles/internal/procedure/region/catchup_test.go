package region_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// fallBehind gives milan WAL whose replay takes that long, at 1 MB/s.
func (w *world) fallBehind(d time.Duration) {
	began, from := time.Now(), w.milan.wal
	w.paris.wal += d.Microseconds()
	w.milan.replayLimit = func() int64 { return from + time.Since(began).Microseconds() }
}

func TestTheSourceServesUntilTheStandbyHasReplayed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.fallBehind(15 * time.Minute)
		w.runPlaybook(switchover, "to=milan", "--check").wantSuccess("while clients still write", "15 min left")
		w.before = func(action string) bool {
			if lag := w.paris.wal - w.milan.wal; action == "region-prepare" && lag > 1e6 {
				t.Errorf("the switchover begins with a lag of %d bytes", lag)
			}
			return true
		}
		w.runPlaybook(switchover, "to=milan").wantSuccess()
		w.wantSettled(w.milan)
	})
}

func TestTheLastWALMayTakeLongWhileItMoves(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.before = func(action string) bool {
			if action == "region-promote" {
				w.milan.wal -= 45e6
				w.fallBehind(0)
			}
			return true
		}
		w.runPlaybook(switchover, "to=milan").wantSuccess()
		w.wantSettled(w.milan)
	})
}

func TestAnArchiverThatIsBehindNeedsAnOverride(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		db1 := w.member("db1")
		for i := range 9 {
			db1.Put(fmt.Sprintf("%s/pg_wal/archive_status/00000001%016X.ready", db1.dataDir(), i), "")
		}
		w.runPlaybook(switchover, "to=milan").wantRefused("WAL to archive does not shrink", "-e ignore=backups")
		w.wantSettled(w.paris)
		w.runPlaybook(switchover, "to=milan", "ignore=backups").wantSuccess("accepted by -e ignore=backups: WAL to archive")
		w.wantSettled(w.milan)
	})
}

func TestStatusSaysWhetherAStandbyCatchesUp(t *testing.T) {
	for isStalled, want := range map[bool]string{false: "15 min left", true: "milan does not catch up with paris"} {
		inWorld(t, func(t *testing.T, w *world) {
			w.fallBehind(15 * time.Minute)
			w.milan.isStalled = isStalled
			target, _ := w.newTarget("db4")
			var status runner.Status
			if err := standbykit.Status(t.Context(), target.Observer, w.member("db4").nodeStatus(), &status); err != nil {
				t.Fatal(err)
			}
			wantParts(t, strings.Join(roletest.Faults(status), "\n"), want)
		})
	}
}

func TestASwitchoverIsHeldAgainstTheLimit(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		for _, limit := range []time.Duration{0, 9 * time.Second} {
			w.limit = runner.LimitOutage(limit)
			w.runPlaybook(switchover, "to=milan").wantRefused("--max-outage allows " + limit.String())
			w.wantSettled(w.paris)
		}
		w.limit = runner.LimitOutage(10 * time.Second)
		w.runPlaybook(switchover, "to=milan").wantSuccess()
	})
}
