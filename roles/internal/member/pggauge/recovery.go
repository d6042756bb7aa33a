package pggauge

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/modules"
)

// maxRecoveries is how many recoveries in a row have a pulse. More are a server that fails again and again.
const maxRecoveries = 4

// listEvery spares the disk: after a long pg_basebackup, pg_wal has tens of thousands of segments.
const listEvery = 15 * time.Second

// ReadRecovery returns the replay of a server, whether or not it accepts connections, in whole segments. The work is
// Idle if nothing replays. The total is the end of pg_wal, and unknown while the WAL comes from an archive.
func (s *Server) ReadRecovery(ctx context.Context, r modules.Reader) (Work, error) {
	return s.readRecovery(ctx, r, s.takeSnapshot(ctx, r))
}

func (s *Server) readRecovery(ctx context.Context, r modules.Reader, now snapshot) (Work, error) {
	p := now.main
	if startup := now.selectBackends("startup"); len(startup) > 0 {
		p = startup[0]
	} else if !now.isSingle {
		return Work{}, nil
	}
	if err := s.followRecovery(ctx, r, p); err != nil {
		return Work{}, err
	}
	size, files := s.control.SegmentBytes, p.listOpenFiles(ctx, r)
	from := wal.SegmentStart(s.control.Redo.SegmentNumber(size), size)
	// Single-user mode has no title, and no segment is open while restore_command runs. The position may fall once:
	// recovery reads the checkpoint's record before it goes back to the redo location.
	for _, name := range slices.Concat(strings.Fields(p.Args[0]), files) {
		if name = path.Base(name); wal.IsSegment(name) {
			s.position = wal.SegmentOf(name).Start(size)
		}
	}
	work := Work{Kind: Recovery, PID: p.PID, Position: max(s.position, from)}
	work.IsFetching = slices.ContainsFunc(now.all, func(child Process) bool { return child.Parent == p.PID })
	work.Reading = gauge.Reading{What: "recovery", Unit: gauge.Bytes, Done: int64(work.Position - from)}
	if now.isSingle || slices.Contains([]string{controldata.InProduction, "in crash recovery"}, s.control.State) {
		work.What, work.Began = "crash recovery", p.readStart(ctx, r) // no restartpoint moves its redo location
	}
	if time.Since(s.listed) >= listEvery {
		s.last, s.listed = s.findLastSegment(ctx, r), time.Now()
	}
	if s.last > work.Position {
		work.Total = int64(s.last-from) + size
	}
	if s.recoveries > maxRecoveries {
		return work, nil
	}
	// Reading gives no pulse: a standby that waits for WAL reads its last page again and again.
	_, written := p.readIO(ctx, r)
	work.Pulse = written/pulseBytes + hashRelations(files) + now.selectBackends("checkpointer").readPulse(ctx, r)
	work.Pulse += s.readPrefetched(ctx, r, now, p, work) / pulseBytes
	// Before replay, each file is synced, and a small one is hardly ever seen open. Only a standby sleeps and retries.
	if now.isSingle || s.position == 0 && p.State != "S" && !work.IsFetching {
		work.Pulse += p.cpu
	}
	return work, nil
}

// IsPrefetching reports whether a process fetches WAL ahead of a recovery. It goes on while the recovery hangs.
func (p Process) IsPrefetching() bool {
	return slices.ContainsFunc(p.Args, func(arg string) bool { return strings.HasPrefix(arg, "archive-get:") })
}

// readPrefetched rises while the recovery waits for segments that share a slow link, and so all arrive late. It does
// not for a standby that fetches the same ones again and again.
func (s *Server) readPrefetched(ctx context.Context, r modules.Reader, now snapshot, startup Process, work Work) int64 {
	if startup.State == "T" { // a stopped process waits for no segment
		return 0
	}
	if work.Position > s.furthest {
		s.furthest, s.prefetched = work.Position, 0
	}
	var sum int64
	for _, p := range now.all {
		if work.IsFetching && slices.Contains(p.Args, "archive-get:local") {
			_, written := p.readIO(ctx, r)
			sum += written
		}
	}
	s.prefetched = max(s.prefetched, sum)
	return s.prefetched
}

// followRecovery notes where a recovery begins, when its process is first seen.
func (s *Server) followRecovery(ctx context.Context, r modules.Reader, p Process) error {
	if s.recovering == p.PID {
		return nil
	}
	control, err := controldata.Read(ctx, r, s.bin, s.data)
	if err != nil {
		return err
	}
	if control.SegmentBytes <= 0 {
		return fmt.Errorf("pg_controldata for %s printed no segment size", s.data)
	}
	s.recovering, s.control, s.position = p.PID, control, 0
	s.recoveries++
	return nil
}

// findLastSegment returns the start of the segment that was written last. Those after it are recycled, and so older.
func (s *Server) findLastSegment(ctx context.Context, r modules.Reader) (start wal.LSN) {
	dir := FindWALDir(ctx, r, s.data)
	names, _ := r.ReadDir(ctx, dir) // without them the total is unknown
	var newest time.Time
	for _, name := range names {
		at := wal.SegmentOf(name).Start(s.control.SegmentBytes)
		if !wal.IsSegment(name) || at < s.position {
			continue
		}
		if stat, _ := r.Lstat(ctx, dir+"/"+name); stat != nil && !stat.ModTime.Before(newest) {
			start, newest = at, stat.ModTime
		}
	}
	return start
}
