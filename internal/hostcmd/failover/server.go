package failover

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/host/postmaster"
	"github.com/pgrun/pgrun/internal/host/procfs"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/modules"
)

// findPostmaster returns 0 if no server runs on this member's data directory.
func (m *member) findPostmaster() int {
	file, _ := postmaster.ReadLocal(m.PostgreSQL.DataDir)
	stat, isRunning := procfs.Local.ReadStat(file.PID)
	if !isRunning || file.IsSingleUser || !postmaster.IsProgram(stat.Name) {
		return 0
	}
	return file.PID
}

func (m *member) standbySignal() string { return m.PostgreSQL.DataDir + "/standby.signal" }

func (m *member) hasStandbySignal() bool { return osfile.Exists(m.standbySignal()) }

// readPrimaryTimeline returns 0 unless the data directory is that of a primary that runs or has crashed.
func (m *member) readPrimaryTimeline(ctx context.Context) (int, error) {
	if m.hasStandbySignal() {
		return 0, nil
	}
	control, err := m.readControl(ctx)
	if err != nil || control.State != controldata.InProduction {
		return 0, err
	}
	return control.LastTimeline(), nil
}

func (m *member) readControl(ctx context.Context) (controldata.Control, error) {
	output, err := m.command(ctx, "pg_controldata", m.PostgreSQL.DataDir).Output()
	if err != nil {
		return controldata.Control{}, fmt.Errorf("pg_controldata: %w", err)
	}
	return controldata.Parse(string(output)), nil
}

func (m *member) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, m.PostgreSQL.BinDir+"/"+program, args...)
	command.Env = append(os.Environ(), "LC_ALL=C")
	return command
}

// isReplayStopped reports whether a signal or a debugger has stopped the startup process.
func (m *member) isReplayStopped() bool {
	parent := m.findPostmaster()
	for child := range strings.FieldsSeq(procfs.Local.ReadFile(parent, fmt.Sprintf("task/%d/children", parent))) {
		pid, _ := strconv.Atoi(child)
		stat, _ := procfs.Local.ReadStat(pid)
		if strings.EqualFold(stat.State, "T") && strings.Contains(procfs.Local.ReadFile(pid, "cmdline"), ": startup") {
			return true
		}
	}
	return false
}

// replayWatch tells a replay that works from one that stands still.
type replayWatch struct{ first wal.LSN }

// The last record of a lost leader may be incomplete, so a replay can be finished before the received position.
const isReplayIdle = `SELECT pg_catalog.pg_is_wal_replay_paused() OR EXISTS (SELECT FROM pg_catalog.pg_stat_activity
  WHERE backend_type OPERATOR(pg_catalog.=) 'startup' AND wait_event OPERATOR(pg_catalog.=)
    ANY ('{RecoveryWalStream,RecoveryRetrieveRetryInterval,RecoveryApplyDelay,RestoreCommand}'))`

func (w *replayWatch) isMoving(ctx context.Context, m *member, own node) bool {
	if w.first == 0 {
		w.first = own.WAL.Replayed
	}
	if own.WAL.Replayed > w.first || own.WAL.Replayed >= own.WAL.Received {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	row, err := m.queryLocal(ctx, isReplayIdle)
	return err == nil && row[0] == "t"
}

// A WAL receiver that is still connecting has no row in pg_stat_wal_receiver. Until the first one has started, the
// received position is unknown, and the server may have WAL on disk that it does not report.
const readReceiver = `SELECT pg_catalog.current_setting('primary_conninfo'), pg_catalog.pg_last_wal_receive_lsn(),
  (SELECT pid FROM pg_catalog.pg_stat_activity WHERE backend_type OPERATOR(pg_catalog.=) 'walreceiver'),
  (SELECT conninfo FROM pg_catalog.pg_stat_wal_receiver)`

// leaveFor reports whether this replica can receive WAL only from the server at an address. Patroni sets
// primary_conninfo, but the WAL receiver changes only when replay next reads a file. So a replay that lags or hangs
// would hold up the proof, if this did not end the receiver.
func (m *member) leaveFor(ctx context.Context, address string) (bool, error) {
	for range 2 {
		row, err := m.queryLocal(ctx, readReceiver)
		if err != nil || !namesServer(row[0], address) || row[1] == "" {
			return false, err
		}
		receiver, _ := strconv.Atoi(row[2])
		if receiver == 0 || namesServer(row[3], address) {
			return true, nil
		}
		if err := syscall.Kill(receiver, syscall.SIGTERM); err != nil {
			return false, err
		}
		if err := modules.Pause(ctx, 50*time.Millisecond); err != nil {
			return false, err
		}
	}
	return false, nil
}

// namesServer reports whether a connection string that Patroni wrote is for the server at HOST:PORT.
func namesServer(conninfo, address string) bool {
	host, port, err := splitAddress(address)
	words := strings.Fields(conninfo)
	return err == nil && slices.Contains(words, "host="+host) && slices.Contains(words, "port="+strconv.Itoa(port))
}
