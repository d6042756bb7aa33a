package failover

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/pgrun/pgrun/internal/base/atomicfile"
	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/host/postmaster"
	"github.com/pgrun/pgrun/internal/hostcmd/failover/rules"
	"github.com/pgrun/pgrun/internal/pg/wal"
)

// skipTimelines makes the promotion begin the timeline after term.Skipped: PostgreSQL takes the first number that has
// no history file. The new files name no ancestor, so a running replica does not follow them.
func (m *member) skipTimelines(term rules.Term) error {
	for timeline := term.Ended + 1; timeline <= term.Skipped; timeline++ {
		file := m.walDir() + "/" + wal.HistoryName(timeline)
		if osfile.Exists(file) {
			continue
		}
		if err := atomicfile.Write(file, []byte(wal.SkippedHistory), nil); err != nil {
			return err
		}
		m.logf("skipping timeline %d, which an earlier promotion may have begun", timeline)
	}
	return nil
}

// undoSkip removes the files of skipTimelines if the server was stopped before it began its timeline. A replica that
// starts takes the last of them for its target, and never accepts a connection. Patroni then starts it again.
func (m *member) undoSkip() error {
	file, err := postmaster.ReadLocal(m.PostgreSQL.DataDir)
	pid := m.findPostmaster()
	if err != nil || !m.hasStandbySignal() || pid != 0 && file.Status != "starting" {
		return err
	}
	histories, _ := filepath.Glob(m.walDir() + "/????????.history") // the pattern is valid
	var errs []error
	for _, history := range slices.Backward(histories) {
		if osfile.Text(history) != wal.SkippedHistory {
			break
		}
		m.logf("removing %s: the promotion that skipped this timeline did not end", history)
		errs = append(errs, os.Remove(history))
	}
	if len(errs) > 0 && pid != 0 {
		errs = append(errs, syscall.Kill(pid, syscall.SIGQUIT))
	}
	return errors.Join(errs...)
}
