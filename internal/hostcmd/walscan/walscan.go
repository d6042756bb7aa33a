// Package walscan finds the WAL location at which a recovery must stop to reproduce the data as of a given time.
//
// With recovery_target_time, PostgreSQL replays everything up to the first commit after that time. But some commands
// take effect before their commit, and a rollback does not undo them: DROP DATABASE, ALTER DATABASE SET TABLESPACE,
// DROP TABLESPACE, DROP SUBSCRIPTION, setval and PREPARE TRANSACTION. So the recovery must stop before their records.
package walscan

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/pg/wal"
)

// ErrUnreached means that the archive ends too early to determine the last record before the target time.
var ErrUnreached = errors.New("the archive has no commit after the target time")

// Search is a search for the location at which a recovery should stop.
type Search struct {
	Data    string // the restored backup
	Waldump string // pg_waldump of the backup's major version
	// Get is restore_command without its two arguments. It runs in Data, and exits with 1 for a missing file.
	Get          []string
	FirstSegment string  // the backup's first segment
	BackupEnd    wal.LSN // where the backup is consistent
	Timeline     int     // the timeline to follow; 0 for the newest
	Time         time.Time
}

// Commands lists the helper commands of this package.
func Commands() []helper.Command { return []helper.Command{FindStop()} }

// FindStop returns the command `find-stop DATA PG_WALDUMP FIRST_SEGMENT BACKUP_END TIMELINE TIME GET...`. It prints the
// LSN at which a recovery to TIME must stop; see [Search.Run].
func FindStop() helper.Command {
	return helper.Command{Name: "find-stop", Needs: 7, Run: func(ctx context.Context, args []string, std helper.Stdio,
	) (int, error) {
		s, err := parseArgs(args)
		if err != nil {
			return 1, err
		}
		stop, err := s.Run(ctx)
		if err != nil {
			return 1, err
		}
		fmt.Fprintln(std.Out, stop)
		return 0, nil
	}}
}

// Args returns the arguments of FindStop.
func (s Search) Args() []string {
	return append([]string{
		s.Data, s.Waldump, s.FirstSegment, s.BackupEnd.String(), strconv.Itoa(s.Timeline), s.Time.Format(time.RFC3339Nano),
	}, s.Get...)
}

func parseArgs(args []string) (s Search, err error) {
	s = Search{Data: args[0], Waldump: args[1], FirstSegment: args[2], Get: args[6:]}
	if s.BackupEnd, err = wal.ParseLSN(args[3]); err != nil {
		return s, err
	}
	if s.Timeline, err = strconv.Atoi(args[4]); err != nil {
		return s, fmt.Errorf("invalid timeline: %w", err)
	}
	s.Time, err = time.Parse(time.RFC3339Nano, args[5])
	return s, err
}

// StopBefore returns the postgres options that end a recovery just before the given LSN.
func StopBefore(stop wal.LSN) (options []string) {
	// recovery_target_lsn must come last: PostgreSQL would count a later empty setting as a second target.
	for _, setting := range []string{"=", "_name=", "_time=", "_xid=", "_inclusive=off", "_lsn=" + stop.String()} {
		options = append(options, "-c", "recovery_target"+setting)
	}
	return options
}

// Run returns the location of the first record that the recovery must not replay. It bisects the archive, so it reads
// only a few segments.
func (s Search) Run(ctx context.Context) (wal.LSN, error) {
	// If a killed search leaves this directory behind, PostgreSQL removes it at startup.
	scratch := s.Data + "/base/pgsql_tmp/pgsql_tmp.walscan"
	if err := os.MkdirAll(scratch, 0o700); err != nil {
		return 0, err
	}
	defer func() { _ = os.RemoveAll(scratch) }()
	a, err := openArchive(ctx, s, scratch)
	if err != nil {
		return 0, err
	}
	return s.findStop(ctx, a)
}

// walReader reads the segments that lead to the target, by segment number.
type walReader interface {
	// startSegment returns the segment in which the backup begins.
	startSegment() uint64
	// readRecords visits the records that begin in the segments [from, limit), until visit returns false or the WAL ends.
	readRecords(ctx context.Context, from, limit uint64, visit func(record) bool) error
}

const noLimit = 1 << 62

func (s Search) findStop(ctx context.Context, w walReader) (wal.LSN, error) {
	var stop wal.LSN
	var reached *record
	err := w.readRecords(ctx, s.lastSegmentBefore(ctx, w), noLimit, func(r record) bool {
		switch {
		case r.endsTransaction() && r.time.After(s.Time):
			reached = &r
		case !r.time.IsZero() && !r.time.After(s.Time): // so everything before this record had happened by the target time
			stop = 0
		case stop == 0 && r.lsn >= s.BackupEnd && !r.isHarmless():
			stop = r.lsn
		}
		return reached == nil
	})
	switch {
	case err != nil:
		return 0, err
	case reached == nil:
		return 0, ErrUnreached
	case reached.lsn < s.BackupEnd:
		return 0, fmt.Errorf("the backup has a commit at %s, which is after the target time: "+
			"use an older backup (-e set=LABEL)", reached.time.Format(time.RFC3339Nano))
	case stop == 0:
		return reached.lsn, nil
	}
	return stop, nil
}

// lastSegmentBefore returns the last segment whose first commit is at or before the target time. A segment without
// commits is judged by the next commit in the WAL. If no segment qualifies, the first segment is returned.
func (s Search) lastSegmentBefore(ctx context.Context, w walReader) uint64 {
	isBefore := func(from, limit uint64) (before bool) {
		// Unreadable WAL counts as after the target. If the recovery needs it, findStop reports the error.
		_ = w.readRecords(ctx, from, limit, func(r record) bool {
			before = r.endsTransaction() && !r.time.After(s.Time)
			return !r.endsTransaction()
		})
		return before
	}
	low, step := w.startSegment(), uint64(1)
	for isBefore(low+step, noLimit) {
		low, step = low+step, 2*step
	}
	for high := low + step; high-low > 1; {
		if middle := low + (high-low)/2; isBefore(middle, high) {
			low = middle
		} else {
			high = middle
		}
	}
	return low
}
