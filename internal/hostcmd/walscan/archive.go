package walscan

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"

	"github.com/pgrun/pgrun/internal/pg/wal"
)

// archive reads WAL through restore_command and pg_waldump.
type archive struct {
	Search
	scratch      string
	segmentBytes int64
	firstSegment uint64
	history      wal.History // of the target's timeline
}

func openArchive(ctx context.Context, s Search, scratch string) (*archive, error) {
	if !wal.IsSegment(s.FirstSegment) {
		return nil, fmt.Errorf("%q is not the name of a WAL segment", s.FirstSegment)
	}
	a := &archive{Search: s, scratch: scratch}
	first, err := a.loadFile(ctx, s.FirstSegment)
	if err != nil {
		return nil, err
	}
	if len(first) == 0 {
		return nil, fmt.Errorf("the archive lacks the segment %s, at which the backup starts", s.FirstSegment)
	}
	a.segmentBytes = int64(len(first))
	a.firstSegment = wal.SegmentOf(s.FirstSegment).Number(a.segmentBytes)
	return a, a.followTimelines(ctx, wal.TimelineOf(s.FirstSegment))
}

// followTimelines finds the path from the backup's timeline to the target's, as PostgreSQL does.
func (a *archive) followTimelines(ctx context.Context, timeline int) (err error) {
	var history []byte
	for next := max(timeline+1, a.Timeline); a.Timeline == 0 || next == a.Timeline; next++ {
		text, err := a.loadFile(ctx, wal.HistoryName(next))
		if err != nil {
			return err
		}
		if text == nil {
			break
		}
		timeline, history = next, text
	}
	a.history, err = wal.ParseHistory(timeline, string(history))
	return err
}

// loadFile returns a file from the archive, or nil if it does not exist.
func (a *archive) loadFile(ctx context.Context, name string) ([]byte, error) {
	file := a.scratch + "/loaded"
	found, err := a.fetchFile(ctx, name, file)
	if err != nil {
		return nil, err
	}
	if !found {
		return nil, nil
	}
	defer func() { _ = os.Remove(file) }()
	return os.ReadFile(file)
}

func (a *archive) fetchFile(ctx context.Context, name, to string) (found bool, err error) {
	get := exec.CommandContext(ctx, a.Get[0], append(a.Get[1:len(a.Get):len(a.Get)], name, to)...)
	get.Dir = a.Data
	output, err := get.CombinedOutput()
	if exit, is := errors.AsType[*exec.ExitError](err); is && exit.ExitCode() == 1 {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("could not restore %s from the archive: %w: %s", name, err, bytes.TrimSpace(output))
	}
	return true, nil
}

func (a *archive) startSegment() uint64 { return a.firstSegment }

// scratchName returns a segment's name in the scratch directory. All names use timeline 1, because pg_waldump cannot
// follow a timeline switch.
func (a *archive) scratchName(segment uint64) string {
	return a.scratch + "/" + wal.NewSegment(1, segment, a.segmentBytes).String()
}

// readRecords visits the WAL records from segment number "from" up to, but excluding, segment number "limit".
func (a *archive) readRecords(ctx context.Context, from, limit uint64, visit func(record) bool) error {
	oldest, next := from, from
	removeBefore := func(segment uint64) {
		for ; oldest < segment; oldest++ {
			_ = os.Remove(a.scratchName(oldest))
		}
	}
	defer func() { removeBefore(next) }()
	var last wal.LSN
	for more := true; more; removeBefore(last.SegmentNumber(a.segmentBytes)) {
		found, err := a.fetchFile(ctx, a.history.Segment(next, a.segmentBytes).String(), a.scratchName(next))
		if err != nil {
			return err
		}
		if !found {
			return nil
		}
		next++
		// A record may continue in the next segment, so each pg_waldump call starts at the last record already read.
		start := max(last, wal.SegmentStart(from, a.segmentBytes))
		err = a.dumpRecords(ctx, start, wal.SegmentStart(next, a.segmentBytes), func(r record) bool {
			if r.lsn > last {
				last = r.lsn
				more = r.lsn.SegmentNumber(a.segmentBytes) < limit && visit(r)
			}
			return more
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// dumpRecords visits the records that lie entirely between two locations, until visit returns false.
func (a *archive) dumpRecords(ctx context.Context, start, end wal.LSN, visit func(record) bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var stderr strings.Builder
	waldump := exec.CommandContext(ctx, a.Waldump, "--path="+a.scratch, "--start="+start.String(), "--end="+end.String())
	waldump.Env, waldump.Stderr = append(os.Environ(), "TZ=UTC", "LC_ALL=C"), &stderr
	stdout, err := waldump.StdoutPipe()
	if err != nil {
		return err
	}
	if err := waldump.Start(); err != nil {
		return err
	}
	if err := visitLines(stdout, visit); !errors.Is(err, io.EOF) {
		cancel()
		_ = waldump.Wait() // it was killed
		return err
	}
	err = waldump.Wait()
	// no record is complete yet
	if err == nil || strings.Contains(stderr.String(), "could not find a valid record after") {
		return nil
	}
	return fmt.Errorf("the archived WAL after %s cannot be read: %w: %s", start, err, strings.TrimSpace(stderr.String()))
}

// visitLines returns io.EOF at the end of pg_waldump's output, and nil if visit stopped early.
func visitLines(output io.Reader, visit func(record) bool) error {
	for lines := bufio.NewReader(output); ; {
		line, err := lines.ReadString('\n')
		if err != nil {
			return err
		}
		r, err := parseRecord(line)
		if err != nil {
			return err
		}
		if r != nil && !visit(*r) {
			return nil
		}
	}
}
