package majorupgrade_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
)

const endOfWAL = 1<<30 + 8

func (m *machine) readReplayed() int64 {
	if m.replayed == nil {
		return endOfWAL
	}
	return min(m.replayed(), endOfWAL)
}

// replayAt makes a replica start over, at so many bytes a second.
func (m *machine) replayAt(rate int64) {
	began := time.Now()
	m.replayed = func() int64 { return 1 + rate*int64(time.Since(began).Seconds()) }
}

func TestAnUpgradeWaitsOnlyForReplayThatShrinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		w.member("db2").replayAt(0)
		w.runUpgrade("rehearse").expectSuccess().expectOutput("waits for the WAL to replay on db2 (1.1 GB behind")
		w.runUpgrade().expectOutput("db1 fails at major-begin", "WAL to replay on db2 does not shrink")
		w.expectRolledBack()

		w.member("db2").replayAt(1 << 20)
		w.beforeProgram("db1", func(*machine) error {
			if left := endOfWAL - w.member("db2").readReplayed(); left > 1<<20 {
				t.Errorf("Patroni is paused with %d bytes left to replay", left)
			}
			return nil
		}, "PATCH config")
		w.runUpgrade().expectSuccess()
		w.expectFinished()
	})
}

func TestOneUnarchivedSegmentKeepsTheUpgradeFromBeginning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.member("db1").Put(oldData+"/pg_wal/archive_status/000000010000000000000003.ready", "")
		w.runUpgrade().expectOutput("db1 fails at major-begin", "WAL to archive does not shrink")
		w.expectRolledBack()
	})
}

// The shutdown checkpoint is at byte 101.
func TestTheLastWALMayBeSlowButNotStandStill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		runAt := func(rate int64) *run {
			w.member("db3").replayed = nil
			w.beforeProgram("db3", func(m *machine) error {
				m.replayAt(rate)
				return nil
			}, "CHECKPOINT")
			return w.runUpgrade()
		}
		runAt(0).expectOutput("was rolled back", "WAL to replay made no progress for 20s")
		w.expectRolledBack()
		runAt(1).expectSuccess()
		w.expectServing(17, "db1")
	})
}

func TestAStandstillRollsBackAndKillsOnlyTheNewServer(t *testing.T) {
	for _, data := range []string{oldData, newData} {
		w := newWorld(t, 2)
		w.beforeProgram("db1", func(m *machine) error {
			m.startServer(data, "50432")
			return &gauge.StandstillError{After: time.Minute}
		}, "pg_upgrade", realUpgrade)
		w.runUpgrade().expectOutput("was rolled back", "after 1m0s")
		w.expectRolledBack()
		if isKilled := strings.Contains(w.member("db1").Log(), "--mode=immediate"); isKilled != (data == newData) {
			t.Errorf("the server on %s was killed: %t", data, isKilled)
		}
	}
}

func TestAnalyzeGivesUpAfterRepeatedStandstills(t *testing.T) {
	w, batches := newWorld(t, 1), 0
	w.answers = map[string]string{":'full'": "[" + strings.Repeat("16400, ", 999) + "16400]"}
	w.intercept = func(_ *machine, line string) error {
		if !strings.Contains(line, "'ANALYZE %s'") || !strings.Contains(line, "default_statistics_target = 1") {
			return nil
		}
		batches++
		return &gauge.StandstillError{After: time.Minute}
	}
	w.runUpgrade().expectSuccess()
	if batches < 3 || batches > 6 { // up to four run at once
		t.Errorf("%d of 50 batches were tried", batches)
	}
}
