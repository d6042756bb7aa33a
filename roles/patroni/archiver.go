package patroni

import (
	"context"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// unarchived says that the leader cannot archive its WAL. The other members archive none.
func unarchived(ctx context.Context, o *runner.Observer, node rest.Node) ([]string, error) {
	if !node.TakesWrites() || !node.Up() {
		return nil, nil
	}
	const read = `SELECT coalesce((SELECT pg_catalog.json_build_object('segment', last_failed_wal, 'at', extract(epoch FROM last_failed_time)::pg_catalog.int8)
  FROM pg_catalog.pg_stat_archiver
  WHERE last_failed_time OPERATOR(pg_catalog.>) coalesce(last_archived_time, '-infinity')), 'null'::pg_catalog.json);
`
	var failed *struct {
		Segment string
		At      int64
	}
	if err := server(o).Query(ctx, o, "postgres", read, nil, &failed); err != nil {
		return nil, fmt.Errorf("whether PostgreSQL archives its WAL: %w", err)
	}
	if failed == nil {
		return nil, nil
	}
	return []string{fmt.Sprintf("PostgreSQL on %s could not archive its WAL at %s (%s): the backups lack everything written since then, and the waiting WAL fills the disk. See the output of archive_command in PostgreSQL's log",
		o.Host.Name, time.Unix(failed.At, 0).UTC().Format("2006-01-02 15:04Z"), failed.Segment)}, nil
}

// diverted says that somebody has overridden how this server archives. The archiver may then
// report success for WAL that is in no repository.
func diverted(ctx context.Context, o *runner.Observer, node rest.Node) (faults []string, err error) {
	if !node.Up() {
		return nil, nil
	}
	const read = `SELECT coalesce(pg_catalog.json_agg(name), '[]') FROM pg_catalog.pg_settings
  WHERE name OPERATOR(pg_catalog.=) ANY ('{archive_command,archive_library}') AND sourcefile OPERATOR(pg_catalog.~~) '%/postgresql.auto.conf';
`
	var names []string
	if err := server(o).Query(ctx, o, "postgres", read, nil, &names); err != nil {
		return nil, fmt.Errorf("how PostgreSQL archives its WAL: %w", err)
	}
	for _, name := range names {
		faults = append(faults, fmt.Sprintf("somebody has set %s by ALTER SYSTEM, so the backups may lack WAL: reset it on %s and reload PostgreSQL, and then take a backup", name, o.Host.Name))
	}
	return faults, nil
}
