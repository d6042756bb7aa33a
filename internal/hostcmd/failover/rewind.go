package failover

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/base/atomicfile"
	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/pg/wal"
)

const (
	// DiscardedSuffix makes the name of the directory beside the data that has a subdirectory for each rewind.
	DiscardedSuffix = ".discarded-wal"
	// LossFile is in such a subdirectory if its WAL may hold acknowledged commits. It has one sentence that says why.
	LossFile = "COMMITS-LOST"
	// keepTime is how long discarded WAL is kept that has no acknowledged commit.
	keepTime = 7 * 24 * time.Hour
)

// divergence is the WAL of this member that the leader lacks.
type divergence struct {
	control controldata.Control
	fork    wal.Ancestor // the last timeline that both have, and where they part
	own     wal.History
}

// prepareRewind keeps the WAL that pg_rewind is about to discard, and returns exitRefused if the rewind must not run.
// Other failures let it run, unless commits are at stake: a former leader must rejoin without an operator.
func (m *member) prepareRewind(ctx context.Context) (int, error) {
	c, err := m.readCluster(ctx)
	if err != nil || len(c.settings.Standby) > 0 { // a standby cluster has no commits of its own
		return 0, err
	}
	d, source, err := m.findDivergence(ctx, c.members[c.holder].address())
	if err != nil || d.fork.Timeline == 0 {
		return 0, err
	}
	if c.Term.Supersedes(c.holder, source.Timeline) {
		return exitRefused, fmt.Errorf("pgrun: not rewinding: the promotion of %s has replaced %s", c.Term.Leader, c.holder)
	}
	directory := fmt.Sprintf("%s%s/timeline-%d-from-%s", m.PostgreSQL.DataDir, DiscardedSuffix, d.own.Timeline,
		strings.ReplaceAll(d.fork.End.String(), "/", "-"))
	if err := os.MkdirAll(directory, 0o700); err != nil {
		return 0, err
	}
	if d.own.Timeline > source.Timeline {
		why := fmt.Sprintf("%s has timeline %d, which is newer than the leader's timeline %d, so it was not rewound: "+
			"its data stays in %s until it is reinitialized.",
			m.Name, d.own.Timeline, source.Timeline, m.PostgreSQL.DataDir)
		return exitRefused, errors.Join(errors.New(why), atomicfile.Write(directory+"/"+LossFile, []byte(why+"\n"), nil))
	}
	kept := m.keepSegments(d, directory)
	if m.isProved(ctx, c, d) || !m.hasCommit(ctx, d) {
		return 0, kept
	}
	why := fmt.Sprintf("%s had commits on timeline %d after %s, where the leader's history branches off.", m.Name,
		d.own.Timeline, d.fork.End)
	if err := errors.Join(kept, atomicfile.Write(directory+"/"+LossFile, []byte(why+"\n"), nil)); err != nil {
		return exitRefused, fmt.Errorf("%s They cannot be kept, so it is not rewound: %w", why, err)
	}
	return 0, nil
}

// pg_rewind's role may read files. pg_walfile_name gives the timeline before the first checkpoint on it too.
const readSourceHistory = `SELECT timeline, pg_catalog.convert_from(pg_catalog.pg_read_binary_file(
    pg_catalog.concat('pg_wal/', timeline, '.history'), 0, 1048576, true), 'SQL_ASCII')
  FROM pg_catalog.substr(pg_catalog.pg_walfile_name(pg_catalog.pg_current_wal_lsn()), 1, 8) timeline`

func (m *member) findDivergence(ctx context.Context, leader string) (d divergence, source wal.History, err error) {
	login, err := newLogin(leader, m.PostgreSQL.Authentication.Rewind)
	if err != nil {
		return d, source, err
	}
	querying, cancel := context.WithTimeout(ctx, hangTime)
	defer cancel()
	row, err := queryRow(querying, login, readSourceHistory)
	if err != nil {
		return d, source, err
	}
	if source, err = wal.ParseHistory(wal.TimelineOf(row[0]), row[1]); err != nil {
		return d, source, err
	}
	if d.control, err = m.readControl(ctx); err != nil {
		return d, source, err
	}
	timeline := d.control.LastTimeline()
	text, _ := os.ReadFile(m.walDir() + "/" + wal.HistoryName(timeline)) // the first timeline has none
	d.own, err = wal.ParseHistory(timeline, string(text))
	d.fork = findFork(d.own, source)
	return d, source, err
}

// findFork returns the last timeline that two histories share and where they part, or the zero value if they do not.
func findFork(own, source wal.History) wal.Ancestor {
	const open = wal.LSN(1<<64 - 1)
	a := append(slices.Clone(own.Ancestors), wal.Ancestor{Timeline: own.Timeline, End: open})
	b := append(slices.Clone(source.Ancestors), wal.Ancestor{Timeline: source.Timeline, End: open})
	var fork wal.Ancestor
	for i := 0; i < min(len(a), len(b)) && a[i].Timeline == b[i].Timeline; i++ {
		if fork = (wal.Ancestor{Timeline: a[i].Timeline, End: min(a[i].End, b[i].End)}); a[i].End != b[i].End {
			break
		}
	}
	if fork.End == open {
		return wal.Ancestor{}
	}
	return fork
}

func (m *member) walDir() string { return m.PostgreSQL.DataDir + "/pg_wal" }

// isProved reports whether no commit after the fork can have been acknowledged.
func (m *member) isProved(ctx context.Context, c *cluster, d divergence) bool {
	level, _ := m.command(ctx, "postgres", "-D", m.PostgreSQL.DataDir, "-C", "synchronous_commit").Output()
	return slices.Contains(c.Term.Proved, d.fork.Timeline) &&
		!slices.Contains([]string{"off", "local"}, strings.TrimSpace(string(level)))
}

// hasCommit reports whether the WAL after the fork has a commit record, or cannot be read.
func (m *member) hasCommit(ctx context.Context, d divergence) bool {
	if d.fork.Timeline != d.own.Timeline { // pg_waldump reads one timeline only
		return true
	}
	args := []string{
		"--path=" + m.walDir(), "--timeline=" + strconv.Itoa(d.own.Timeline), "--start=" + d.fork.End.String(),
	}
	// pg_waldump always fails at the end of the WAL, so only its output tells.
	first, _ := m.command(ctx, "pg_waldump", append(args, "--limit=1")...).Output()
	counts, _ := m.command(ctx, "pg_waldump", append(args, "--rmgr=Transaction", "--stats=record")...).Output()
	return len(first) == 0 || strings.Contains(string(counts), "Transaction/COMMIT")
}

// keepSegments copies the segments from the fork on. pg_rewind overwrites some in place, so a link would not do.
func (m *member) keepSegments(d divergence, directory string) error {
	size := d.control.SegmentBytes
	first, last := d.fork.End.SegmentNumber(size), max(d.control.Checkpoint, d.control.MinRecovery).SegmentNumber(size)
	var disk syscall.Statfs_t
	if err := syscall.Statfs(directory, &disk); err != nil {
		return err
	}
	if needed := (max(last, first) - first + 1) * uint64(size); needed > disk.Bavail*uint64(disk.Bsize)/2 {
		return fmt.Errorf("%d MB of discarded WAL would take more than half of the free space in %s", needed>>20, directory)
	}
	for number := first; number <= last; number++ {
		name := d.own.Segment(number, size).String()
		if err := copyFile(m.walDir()+"/"+name, directory+"/"+name); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err // one that is missing has been archived
		}
	}
	m.logf("the WAL that pg_rewind discards is kept in %s", directory)
	return nil
}

func copyFile(from, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	return atomicfile.WriteWith(to, nil, func(target *os.File) error {
		_, err := io.Copy(target, source)
		return err
	})
}

// ExpireDiscardedWAL removes the old WAL of rewinds beside a data directory. What may hold lost commits stays.
func ExpireDiscardedWAL(data string) error {
	root := data + DiscardedSuffix
	entries, _ := os.ReadDir(root) // most members have none
	for _, entry := range entries {
		directory := path.Join(root, entry.Name())
		info, err := entry.Info()
		if _, loss := os.Stat(directory + "/" + LossFile); err != nil || !errors.Is(loss, os.ErrNotExist) ||
			time.Since(info.ModTime()) < keepTime {
			continue
		}
		if err := os.RemoveAll(directory); err != nil {
			return err
		}
	}
	if len(entries) == 0 {
		_ = os.Remove(root) // it may be missing
	}
	return nil
}
