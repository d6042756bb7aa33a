package repo

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// RefuseLostHistory refuses an archive that has files of a timeline which PostgreSQL would not find, because
// a history is missing. Whatever its target, a restored server would give that number to its own timeline, and
// the members would mix the WAL of the two. timeline is the one that the restore follows, 0 for the newest.
func (s Stanza) RefuseLostHistory(ctx context.Context, r modules.Reader, c Client, from Backup, timeline int) error {
	if len(from.Archive.Start) < 8 {
		return nil // pgBackRest refuses such a backup
	}
	a := s.archive(r, c, s.system(from.Database))
	if err := a.list(ctx, ""); err != nil {
		return err
	}
	_, err := a.newest(max(timeline, int(field(from.Archive.Start, 0))))
	return err
}

// newest returns the timeline that a restore follows from another one: PostgreSQL looks for the next one until there is
// none.
func (a *archive) newest(timeline int) (int, error) {
	for slices.Contains(a.names, history(timeline+1)) {
		timeline++
	}
	later := slices.IndexFunc(a.names, func(name string) bool {
		return (historyFile.MatchString(name) || folder.MatchString(name)) && int(field(name, 0)) > timeline
	})
	if later < 0 {
		return timeline, nil
	}
	return 0, runner.Refuse("the archive lacks %s, but has files of timeline %d: a restore could not get past timeline %d, and would use the next number a second time. "+
		"Find a database host that has the missing file in pg_wal, and run there as postgres: `pgbackrest --stanza=%[4]s archive-push --no-archive-async DATA/pg_wal/%[1]s`. "+
		"If no host has it, move the files and folders of all timelines after %[3]d (%08[2]X* and others) out of archive/%[4]s/* in the repository: what was written on them is lost",
		history(timeline+1), field(a.names[later], 0), timeline, a.client.Stanza)
}
