package rebuildetcd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// settingsCache is the file in the data directory in which Patroni keeps a copy of its settings in etcd.
const settingsCache = "/patroni.dynamic.json"

// readPosition examines the data of a member that is stopped.
func readPosition(ctx context.Context, h modules.Host, v *runner.View, i postgres.Installation) (position, error) {
	p := position{Host: v.Host.Name}
	names, err := h.ReadDir(ctx, i.Data)
	if err != nil {
		return p, err
	}
	control, err := controldata.Read(ctx, h, i.Bin, i.Data)
	if err != nil {
		return p, err
	}
	if control.IsDamaged {
		return p, errors.New("pg_control is damaged")
	}
	own, err := member.Configured(ctx, h)
	if err != nil {
		return p, err
	}
	p.System, p.WasPrimary = control.System, !slices.Contains(names, "standby.signal")
	p.Priority, _ = own.Tags["failover_priority"].(int)
	switch {
	case own.Scope == "":
		p.Obstacle = "its Patroni is not set up"
	case rest.On(own.Tags["nofailover"]):
		p.Obstacle = "it has the tag nofailover in " + conf.Path
	case slices.Contains(names, "backup_label"):
		p.Obstacle = "its copy or rewind has not finished"
	case v.Partner().Name != "" && !slices.Contains(names, settingsCache[1:]):
		p.Obstacle = "it has no record of whether the cluster is the standby"
	}
	p.History, p.Last, err = walReader{h, i, control}.findEnd(ctx)
	return p, err
}

// walReader reads the pg_wal of a stopped server.
type walReader struct {
	host    modules.Host
	server  postgres.Installation
	control controldata.Control
}

// findEnd returns the last complete record that a recovery would replay. pg_control does not have it: a replica has
// received more than it has replayed, and after a crash the last checkpoint may be minutes old, and on an earlier
// timeline.
func (w walReader) findEnd(ctx context.Context) (wal.History, wal.LSN, error) {
	listing, err := w.readWALDir(ctx, "ls", "")
	if err != nil {
		return wal.History{}, 0, err
	}
	names := slices.Sorted(strings.FieldsSeq(listing))
	for _, name := range slices.Backward(names) {
		if !wal.IsHistory(name) || wal.TimelineOf(name) <= w.control.Timeline {
			continue
		}
		history, err := w.readHistory(ctx, wal.TimelineOf(name))
		if err != nil {
			return history, 0, err
		}
		if !canFollow(w.control, history) {
			continue
		}
		if last, err := w.findLastRecord(ctx, names, history.Timeline, history.Start()); err != nil || last != 0 {
			return history, last, err
		}
	}
	history, err := w.readHistory(ctx, w.control.Timeline)
	if err != nil {
		return history, 0, err
	}
	last, err := w.findLastRecord(ctx, names, history.Timeline, w.control.Checkpoint)
	if err == nil && last == 0 {
		err = fmt.Errorf("pg_wal has no valid record at the last checkpoint, %s", w.control.Checkpoint)
	}
	return history, last, err
}

// canFollow reports whether the data can be recovered along a later timeline. A member that has diverged may have
// fetched that timeline's files from the archive all the same.
func canFollow(control controldata.Control, h wal.History) bool {
	hasCheckpoint := false
	for _, a := range h.Ancestors {
		hasCheckpoint = hasCheckpoint || a.Timeline == control.Timeline && control.Checkpoint < a.End
		if a.Timeline == control.MinRecoveryTimeline && control.MinRecovery > a.End {
			return false
		}
	}
	return hasCheckpoint
}

func (w walReader) readHistory(ctx context.Context, timeline int) (wal.History, error) {
	if timeline == 1 {
		return wal.History{Timeline: 1}, nil
	}
	text, err := w.readWALDir(ctx, "cat", wal.HistoryName(timeline))
	if err != nil {
		return wal.History{}, err
	}
	return wal.ParseHistory(timeline, text)
}

// readWALDir runs a program on a name in pg_wal. It runs as postgres, who may have made pg_wal a link.
func (w walReader) readWALDir(ctx context.Context, program, name string) (string, error) {
	result, err := w.host.Exec(ctx, modules.Command{
		Argv: []string{"/usr/bin/" + program, w.server.Data + "/pg_wal/" + name}, User: pgusers.Superuser,
		Verbatim: true, // a long listing must not be truncated
	})
	if err != nil {
		return "", err
	}
	return string(result.Stdout), nil
}

// lastRecordScript prints the last record of a pg_waldump. That exits with 1 at the end of the WAL. Any other code
// means that it has not read all.
const lastRecordScript = `"$@" | awk '/^rmgr: / { last = $0 } END { print last }'
codes="${PIPESTATUS[*]}"; test "$codes" = "0 0" || test "$codes" = "1 0"`

var recordStart = regexp.MustCompile(`lsn: ([0-9A-F]+/[0-9A-F]+)`)

// findLastRecord returns where the last record of a timeline begins, or 0 if there is none at or after from.
//
// Gauge: the work of pg_waldump.
func (w walReader) findLastRecord(ctx context.Context, names []string, timeline int, from wal.LSN) (wal.LSN, error) {
	size := w.control.SegmentBytes
	segment := func(n uint64) string { return wal.NewSegment(timeline, n, size).String() }
	first := from.SegmentNumber(size)
	if !slices.Contains(names, segment(first)) {
		return 0, nil
	}
	last := first
	for slices.Contains(names, segment(last+1)) {
		last++
	}
	// Without the name of a segment, pg_waldump takes the segment size from any file, even from an unused one.
	result, err := pggauge.Activity{What: "search for the end of the WAL"}.Exec(ctx, w.host, modules.Command{
		Argv: []string{
			"bash", "-c", lastRecordScript, "bash", w.server.Bin + "/pg_waldump", "--path=" + w.server.Data + "/pg_wal",
			"--start=" + from.String(), segment(first), segment(last),
		}, User: pgusers.Superuser,
	})
	if err != nil {
		return 0, err
	}
	found := recordStart.FindSubmatch(result.Stdout)
	if found == nil {
		return 0, nil
	}
	return wal.ParseLSN(string(found[1]))
}
