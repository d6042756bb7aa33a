// Package pggauge reads how far the long work of a PostgreSQL server has come: its copy, rewind, recovery, replay,
// checkpoints, archiving and shutdown.
package pggauge

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/host/postmaster"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/modules"
)

// Kind is a kind of work that keeps a server from accepting connections.
type Kind int

// The kinds of work.
const (
	Idle      Kind = iota // the server is down, or accepts connections
	Copy                  // pg_basebackup or pgBackRest fills the data directory
	Rewind                // pg_rewind
	Recovery              // the startup process, or a server in single-user mode, replays WAL
	Shutdown              // the last checkpoint, and then the archiver and the WAL senders finish
	Archiving             // Patroni archives a former leader's WAL, before a recovery or a rewind
)

// Work is what a server is busy with.
type Work struct {
	gauge.Reading

	Kind       Kind
	PID        int     // of the process that does it
	Position   wal.LSN // of a Recovery: the start of the segment that it replays
	IsFetching bool    // of a Recovery: restore_command runs
}

// Server reads the work on one data directory from /proc and from files, so it needs no connection. It remembers where
// the work began: use one for a whole wait, and in one goroutine at a time.
type Server struct {
	bin, data string

	recovering int                 // the process that control and position belong to
	control    controldata.Control // as that recovery was first seen
	position   wal.LSN
	last       wal.LSN // the last segment of pg_wal, when that was listed
	listed     time.Time
	furthest   wal.LSN       // of all positions
	prefetched int64         // the most bytes that were seen at that position
	recoveries int           // how many were seen
	written    map[int]int64 // by each checkpointer, as it was first seen
	copying    int           // the process that copySize belongs to
	copySize   int64
}

// NewServer returns the gauge of a data directory. bin is the directory of PostgreSQL's programs.
func NewServer(bin, data string) *Server {
	return &Server{bin: bin, data: data, written: map[int]int64{}}
}

// snapshot is the host's processes at one moment.
type snapshot struct {
	all      processes
	main     Process // the postmaster, or zero
	isSingle bool    // it runs in single-user mode
	status   string  // of postmaster.pid: starting, standby, ready or stopping
}

func (s *Server) takeSnapshot(ctx context.Context, r modules.Reader) snapshot {
	now := snapshot{all: listProcesses(ctx, r)}
	file, _ := postmaster.Read(ctx, r, s.data) // a gauge omits what it cannot read
	for _, p := range now.all.keep(Process.isPostgres) {
		isNamed := p.PID == file.PID
		if slices.Contains(p.Args, "--single") && (isNamed && file.IsSingleUser || slices.Contains(p.Args, s.data)) {
			return snapshot{all: now.all, main: p, isSingle: true} // it may not have written postmaster.pid yet
		}
		if isNamed && !file.IsSingleUser {
			now.main, now.status = p, file.Status
		}
	}
	return now
}

func (now snapshot) selectBackends(types ...string) processes {
	return now.all.keep(func(p Process) bool {
		return now.main.PID != 0 && p.Parent == now.main.PID && slices.Contains(types, p.backendType())
	})
}

// ReadWork returns what keeps the server from accepting connections, or from being down.
func (s *Server) ReadWork(ctx context.Context, r modules.Reader) (Work, error) {
	now := s.takeSnapshot(ctx, r)
	switch {
	case now.main.PID == 0:
		return s.readOfflineWork(ctx, r, now.all)
	case now.status == "stopping":
		return s.readShutdown(ctx, r, now)
	case now.status == "ready": // also while it recovers from the crash of a backend
		signal, err := modules.Lookup(ctx, r, s.data+"/standby.signal")
		if err != nil {
			return Work{}, err
		}
		if signal != nil {
			return Work{}, nil
		}
	}
	return s.readRecovery(ctx, r, now)
}

// Read is ReadWork for gauge.Watch.
func (s *Server) Read(ctx context.Context, r modules.Reader) (gauge.Reading, error) {
	work, err := s.ReadWork(ctx, r)
	return work.Reading, err
}

// Report reports and returns the server's work. Work that cannot be read counts as Idle, and so renews no timeout.
func (s *Server) Report(ctx context.Context, r modules.Reader) Work {
	work, _ := s.ReadWork(ctx, r)
	gauge.Report(ctx, work.Reading)
	return work
}

// ReadCheckpoint returns what the checkpointer has written since the first call. PostgreSQL reports no total.
func (s *Server) ReadCheckpoint(ctx context.Context, r modules.Reader) (gauge.Reading, error) {
	checkpointer := s.takeSnapshot(ctx, r).selectBackends("checkpointer")
	if len(checkpointer) == 0 {
		return gauge.Reading{}, nil
	}
	return s.readCheckpointer(ctx, r, checkpointer[0]), nil
}

func (s *Server) readCheckpointer(ctx context.Context, r modules.Reader, p Process) gauge.Reading {
	_, written := p.readIO(ctx, r)
	if _, isKnown := s.written[p.PID]; !isKnown {
		s.written[p.PID] = written
	}
	return gauge.Reading{
		What: "checkpoint", Unit: gauge.Bytes, Done: max(written-s.written[p.PID], 0),
		Pulse: processes{p}.readPulse(ctx, r),
	}
}

func (s *Server) readShutdown(ctx context.Context, r modules.Reader, now snapshot) (Work, error) {
	backlog, err := ReadArchiveBacklog(ctx, r, s.data)
	if err != nil {
		return Work{}, err
	}
	work := Work{Kind: Shutdown, PID: now.main.PID, Reading: gauge.Reading{What: "shutdown"}}
	checkpointer, archiver := now.selectBackends("checkpointer"), now.selectBackends("archiver")
	// From version 18 on, the checkpointer stays until the archiver has finished.
	isWriting := len(checkpointer) > 0 && strings.Contains(checkpointer[0].Args[0], " performing ")
	switch {
	case len(archiver) > 0 && backlog.Files > 0 && !isWriting:
		work.Reading = backlog.Reading()
		work.What = "WAL to archive before the shutdown"
	case len(checkpointer) > 0:
		work.Reading = s.readCheckpointer(ctx, r, checkpointer[0])
		work.What = "shutdown checkpoint"
	}
	work.Pulse = now.selectBackends("checkpointer", "walsender").readPulse(ctx, r) + int64(backlog.Files)
	return work, nil
}

// ExplainStandstill returns what the kernel knows about work that does not move, or "".
func (s *Server) ExplainStandstill(ctx context.Context, r modules.Reader) string {
	return s.listWorkers(ctx, r).explainStandstill()
}

// FindSuspended is like ExplainStandstill for work that may well move, and so may well wait for its disk.
func (s *Server) FindSuspended(ctx context.Context, r modules.Reader) string {
	return s.listWorkers(ctx, r).keep(func(p Process) bool { return p.State != "D" }).explainStandstill()
}

func (s *Server) listWorkers(ctx context.Context, r modules.Reader) processes {
	now := s.takeSnapshot(ctx, r)
	workers := now.selectBackends("startup", "checkpointer", "archiver", "walsender")
	return append(now.all.selectTrees(func(p Process) bool {
		return slices.ContainsFunc(workers, WithPID(p.PID)) || now.main.PID == 0 && s.classifyTool(p) != Idle
	}), now.main)
}

// ExplainStandstill is like Server.ExplainStandstill, for the selected processes and their descendants.
func ExplainStandstill(ctx context.Context, r modules.Reader, isSelected func(Process) bool) string {
	return listProcesses(ctx, r).selectTrees(isSelected).explainStandstill()
}

func (all processes) explainStandstill() (cause string) {
	for _, p := range all {
		switch p.State {
		case "T", "t":
			return fmt.Sprintf("a signal has stopped process %d (%s), which `sudo kill -CONT %[1]d` continues", p.PID,
				cmp.Or(p.backendType(), p.Name))
		case "D":
			cause = fmt.Sprintf("process %d (%s) waits for its disk", p.PID, cmp.Or(p.backendType(), p.Name))
		}
	}
	return cause
}
