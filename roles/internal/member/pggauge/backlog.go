package pggauge

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/postgres"
)

// ArchiveBacklog is the complete WAL segments that wait for the archiver.
type ArchiveBacklog struct {
	Files  int
	Bytes  int64
	Oldest string    // the segment that is archived next, or ""
	Since  time.Time // when that one was completed

	end wal.LSN // of the newest complete segment
}

// FindWALDir returns pg_wal, or its target: a Reader follows no link that belongs to postgres.
func FindWALDir(ctx context.Context, r modules.Reader, data string) string {
	link, _ := r.Lstat(ctx, data+"/pg_wal") // reading the directory gives the same error
	switch {
	case link == nil || link.Target == "":
		return data + "/pg_wal"
	case path.IsAbs(link.Target):
		return link.Target
	}
	return path.Join(data, link.Target)
}

// ReadArchiveBacklog reads the backlog from a data directory. A replica archives nothing, even if it has one.
func ReadArchiveBacklog(ctx context.Context, r modules.Reader, data string) (b ArchiveBacklog, _ error) {
	walDir := FindWALDir(ctx, r, data)
	dir := walDir + "/archive_status"
	names, err := r.ReadDir(ctx, dir)
	if err != nil {
		return b, fmt.Errorf("cannot read the archiver's backlog: %w", err)
	}
	var newest string
	for _, name := range names {
		segment, state, _ := strings.Cut(name, ".")
		if !wal.IsSegment(segment) {
			continue
		}
		if newest = segment; state != "ready" {
			continue
		}
		if b.Files == 0 {
			stat, _ := r.Lstat(ctx, dir+"/"+name)
			if stat == nil { // it has just been archived
				continue
			}
			b.Oldest, b.Since = segment, stat.ModTime
		}
		b.Files++
	}
	if newest == "" {
		return b, nil
	}
	size := int64(16 << 20)
	if stat, _ := r.Lstat(ctx, walDir+"/"+newest); stat != nil && stat.Size >= 1<<20 {
		size = stat.Size
	}
	b.Bytes, b.end = int64(b.Files)*size, wal.SegmentOf(newest).Start(size)+wal.LSN(size)
	return b, nil
}

// Age returns how long the oldest segment has waited.
func (b ArchiveBacklog) Age() time.Duration {
	if b.Files == 0 {
		return 0
	}
	return max(time.Since(b.Since), 0)
}

// Reading returns the backlog as two positions in the WAL.
func (b ArchiveBacklog) Reading() gauge.Reading {
	end := max(int64(b.end), b.Bytes)
	return newBacklog("WAL to archive", end-b.Bytes, end)
}

func newBacklog(what string, done, total int64) gauge.Reading {
	return gauge.Reading{What: what, Unit: gauge.Bytes, Done: done, Total: max(done, total), IsBacklog: true}
}

// ReadReplay returns how much of the WAL that a replica has received it has replayed. A primary has no backlog.
func ReadReplay(ctx context.Context, r modules.Reader, server postgres.Server) (gauge.Reading, error) {
	const read = `SELECT pg_catalog.json_build_object(
'replayed', pg_catalog.pg_wal_lsn_diff(pg_catalog.pg_last_wal_replay_lsn(), '0/0'),
'received', CASE WHEN pg_catalog.pg_is_in_recovery()
  THEN pg_catalog.pg_wal_lsn_diff(pg_catalog.pg_last_wal_receive_lsn(), '0/0') END);
`
	var at struct{ Replayed, Received int64 }
	if err := server.Query(ctx, r, "postgres", read, nil, &at); err != nil {
		return gauge.Reading{}, fmt.Errorf("cannot read how far PostgreSQL has replayed: %w", err)
	}
	return newBacklog("WAL to replay", at.Replayed, at.Received), nil
}

// ReplayOf returns how much of the leader's WAL a member has replayed; without a leader, of what it has received. That
// is unknown for a primary, and for a server that accepts no connections.
func ReplayOf(s rest.Snapshot, name string) (_ gauge.Reading, isKnown bool) {
	own := s.Nodes[name].WAL
	if own.Replayed == 0 {
		return gauge.Reading{}, false
	}
	leader := s.Nodes[s.Clusters[name].Leader()].WAL
	end := max(own.Received, leader.Location, leader.Received, leader.Replayed)
	return newBacklog("WAL to replay on "+name, own.Replayed, end), true
}

// ReadLastArchived returns when the last archived segment before the waiting ones was completed, or zero. Its status
// file was created then, and only renamed later.
func (b ArchiveBacklog) ReadLastArchived(ctx context.Context, r modules.Reader, data string) (completed time.Time) {
	dir := FindWALDir(ctx, r, data)
	names, _ := r.ReadDir(ctx, dir+"/archive_status")
	for _, name := range slices.Backward(names) {
		segment, isDone := strings.CutSuffix(name, ".done")
		if !isDone || !wal.IsSegment(segment) || b.Oldest != "" && segment > b.Oldest {
			continue
		}
		if stat, _ := r.Lstat(ctx, dir+"/archive_status/"+name); stat != nil {
			return stat.ModTime
		}
	}
	return completed
}

const (
	archivedSegments = 32   // before the backlog, for a repository that was read a moment earlier
	maxSegments      = 2048 // fit into a record
)

// ListSegments returns the newest complete segments, with those of the backlog.
func (b ArchiveBacklog) ListSegments(ctx context.Context, r modules.Reader, data string) (list []observed.Segment) {
	dir := FindWALDir(ctx, r, data) + "/archive_status"
	names, _ := r.ReadDir(ctx, dir)
	for _, name := range slices.Backward(names) {
		if len(list) == min(b.Files+archivedSegments, maxSegments) {
			break
		}
		segment, state, _ := strings.Cut(name, ".")
		if !wal.IsSegment(segment) || strings.Contains(state, ".") { // a backup's label, or a partial segment
			continue
		}
		stat, _ := r.Lstat(ctx, dir+"/"+name)
		if stat == nil { // it has just been archived
			state = "done"
			stat, _ = r.Lstat(ctx, dir+"/"+segment+".done")
		}
		if stat == nil {
			continue
		}
		s := observed.Segment{Name: segment, Completed: stat.ModTime.Unix()}
		if state == "ready" && b.Files > 0 {
			s.Bytes, s.Age = b.Bytes/int64(b.Files), time.Since(stat.ModTime)
		}
		list = append(list, s)
	}
	slices.Reverse(list)
	return list
}

var commitTime = regexp.MustCompile(`desc: COMMIT(?:_PREPARED \d+:)? (\d{4}-\d\d-\d\d \d\d:\d\d:\d\d)`)

// ReadFirstCommit stands in for ReadLastArchived once a checkpoint has recycled the archived segments. It returns the
// whole second before the first commit of the oldest waiting segment, or else when that was completed.
func (b ArchiveBacklog) ReadFirstCommit(ctx context.Context, r modules.Reader, pg postgres.Paths) time.Time {
	at, segment := b.Since, FindWALDir(ctx, r, pg.Data)+"/"+b.Oldest
	result, _ := r.Query(ctx, modules.Command{ // it fails at the end of a segment with few commits
		Argv: []string{pg.Bin + "/pg_waldump", "--rmgr=Transaction", "--limit=20", segment}, Env: []string{"TZ=UTC"},
		User: pgusers.Superuser, Deadline: 15 * time.Second,
	})
	if result == nil {
		return at
	}
	if match := commitTime.FindSubmatch(result.Stdout); match != nil {
		at, _ = time.Parse(time.DateTime, string(match[1]))
	}
	return at
}
