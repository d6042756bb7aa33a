// Package copyplan predicts a replica's copy on the leader, which alone knows its history, size and rate of WAL.
package copyplan

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/replica"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/runner"
)

// The reasons for which a member never uses a backup.
const (
	NoBackups = "the cluster has no backups"
	Delayed   = "a delayed replica does not read the archive"
	Standby   = "a standby cluster takes no backups"
)

// Announce adds to the plan where members get their data from. It warns of a copy that outlasts the leader's WAL, also
// in a real run. reinitialized is the host of reinit.yml, or "" for the hosts that are no members yet.
func Announce(ctx context.Context, t *runner.Target, c rest.Cluster, reinitialized string, maxRateMB int) {
	if c.Leader() != t.Host.Name {
		return
	}
	isCopied := t.Check && reinitialized == "" && isPartnerEmpty(ctx, t)
	for p := range t.Each("postgres") {
		m, isMember := c.Member(p.Name)
		switch {
		case m.Copies():
		case t.Check && p.Name == reinitialized:
			t.Plan(0, "%s is copied %s", p.Name, predictWay(ctx, t, c, p))
		case isMember || p.Parked || reinitialized != "" || len(t.Unreached([]runner.Peer{p})) > 0:
			continue
		case t.Check:
			t.Plan(0, "%s, if it has no data, is copied %s", p.Name, predictWay(ctx, t, c, p))
		}
		isCopied = true
	}
	if isCopied {
		warnOfLoad(ctx, t, maxRateMB)
	}
}

// isPartnerEmpty reports whether a standby cluster has yet to make its first copy of this one.
func isPartnerEmpty(ctx context.Context, t *runner.Target) bool {
	if t.Partner().Name == "" {
		return false
	}
	_, isUp := rest.OtherSide(ctx, t, t.View).Find(func(reply rest.Told) bool { return reply.Node.Up() })
	return !isUp
}

// predictWay makes the choice that the copy would make now.
//
// Bounded: a plan gives the listing of the archive a minute.
func predictWay(ctx context.Context, t *runner.Target, c rest.Cluster, p runner.Peer) string {
	const fromLeader, unknown = "from the leader, because ", "from a backup if one is usable, or else from the leader"
	switch {
	case c.Standby():
		return fromLeader + Standby
	case rest.Delay(p) > 0:
		return fromLeader + Delayed
	case t.Host.Archive() == nil:
		return fromLeader + NoBackups
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	leader, err := readLeader(ctx, t)
	if err != nil {
		return fmt.Sprintf("%s (%v)", unknown, err)
	}
	b, err := chooseBackup(ctx, t, leader)
	switch {
	case err == nil:
		return replica.DescribeBackup(b)
	case ctx.Err() != nil:
		return unknown
	}
	return fromLeader + strings.Join(strings.Fields(err.Error()), " ")
}

func chooseBackup(ctx context.Context, t *runner.Target, leader replica.Leader) (repo.Backup, error) {
	client := repo.Of(t.View)
	stanza, err := repo.Read(ctx, t, client)
	if err != nil {
		return repo.Backup{}, err
	}
	list := func(ctx context.Context, repository int, dir string) (string, error) {
		result, err := t.Query(ctx, client.Command(time.Minute, "repo-ls", fmt.Sprint("--repo=", repository), dir))
		if err != nil {
			return "", err
		}
		return string(result.Stdout), nil
	}
	return replica.Chooser{Leader: leader, Stanza: stanza, List: list, Pause: time.Second}.Choose(ctx)
}

// readLeader lets the server read its files, since pg_wal may be a link that root must not follow.
func readLeader(ctx context.Context, t *runner.Target) (replica.Leader, error) {
	const read = `SELECT pg_catalog.json_build_object('system', system_identifier::pg_catalog.text,
'size', bytes_per_wal_segment, 'segment', segment,
'history', pg_catalog.pg_read_file(pg_catalog.concat('pg_wal/', pg_catalog.left(segment, 8), '.history'),
  0, 10000000, true))
FROM pg_catalog.pg_control_system(), pg_catalog.pg_control_init(),
  pg_catalog.pg_walfile_name(pg_catalog.pg_current_wal_lsn()) segment;
`
	const find = "SELECT pg_catalog.to_json(size IS NOT NULL) FROM pg_catalog.pg_stat_file(:'file', true);\n"
	var now struct {
		System, Segment, History string
		Size                     int64
	}
	server := member.Server(t.View)
	if err := server.Query(ctx, t, "postgres", read, nil, &now); err != nil {
		return replica.Leader{}, err
	}
	current := wal.SegmentOf(now.Segment)
	history, err := wal.ParseHistory(current.Timeline, now.History)
	return replica.Leader{
		System: now.System, History: history, Position: current.Start(now.Size), SegmentSize: now.Size,
		HasSegment: func(ctx context.Context, s wal.Segment) (has bool) {
			_ = server.Query(ctx, t, "postgres", find, map[string]string{"file": "pg_wal/" + s.String()}, &has)
			return has
		},
	}, err
}
