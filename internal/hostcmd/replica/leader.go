package replica

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/hostcmd/psql"
	"github.com/pgrun/pgrun/internal/pg/wal"
)

// buildQuery returns the psql that sends replication commands. pg_hba.conf allows this login no SQL.
func (c *Copy) buildQuery(program string, commands ...string) []string {
	args := lists.FlatMap(commands, func(command string) []string { return []string{"-c", command} })
	return psql.Argv(program, c.connstring+" replication=yes connect_timeout=10", args...)
}

// readLeader also returns the text of the leader's history file.
func (c *Copy) readLeader(ctx context.Context) (l Leader, history string, _ error) {
	text, err := readOutput(ctx, c.buildQuery("psql", "IDENTIFY_SYSTEM", "SHOW wal_segment_size")...)
	if err != nil {
		return l, "", err
	}
	var timeline int
	var position, unit string
	if _, err := fmt.Sscanf(joinLines(strings.ReplaceAll(text, "|", " ")), "%s %d %s %d%s",
		&l.System, &timeline, &position, &l.SegmentSize, &unit); err != nil {
		return l, "", fmt.Errorf("unexpected response %q: %w", text, err)
	}
	if l.SegmentSize <<= 20; unit == "GB" {
		l.SegmentSize <<= 10
	}
	if l.Position, err = wal.ParseLSN(position); err != nil {
		return l, "", err
	}
	if timeline > 1 {
		if text, err = readOutput(ctx, c.buildQuery("psql", fmt.Sprint("TIMELINE_HISTORY ", timeline))...); err != nil {
			return l, "", err
		}
		_, history, _ = strings.Cut(strings.TrimSuffix(text, "\n"), "|")
	}
	l.HasSegment = func(ctx context.Context, s wal.Segment) bool { return c.probeSegment(ctx, s, l.SegmentSize) == nil }
	l.History, err = wal.ParseHistory(timeline, history)
	return l, history, err
}

// probeSegment streams the first bytes of a segment. pg_receivewal begins after the last segment in its directory.
func (c *Copy) probeSegment(ctx context.Context, s wal.Segment, size int64) error {
	dir, err := os.MkdirTemp("", "pgrun-copy-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	previous := dir + "/" + wal.NewSegment(s.Timeline, s.Number(size)-1, size).String()
	if err := os.WriteFile(previous, nil, 0o600); err != nil {
		return err
	}
	if err := os.Truncate(previous, size); err != nil {
		return err
	}
	_, err = readOutput(ctx, "pg_receivewal", "--no-password", "--no-loop", "--no-sync", "--directory="+dir,
		"--endpos="+(s.Start(size)+1).String(), "--dbname="+c.connstring)
	if err != nil {
		fmt.Fprintln(c.log, err)
	}
	return err
}
