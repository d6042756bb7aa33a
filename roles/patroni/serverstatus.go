package patroni

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/reach"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// serverState is what a running server reports about its own faults.
type serverState struct {
	Segment   string   // that the archiver last failed on, if it has not succeeded since
	At        int64    // the time of that failure
	Stalled   float64  // seconds for which WAL has waited while nothing was archived
	Overrides []string // settings of ALTER SYSTEM that break archiving or writes
	Paused    bool     // WAL replay
	Free      *int     // connections left for applications
}

const readServerState = `SELECT pg_catalog.json_build_object(
'segment', CASE WHEN last_failed_time OPERATOR(pg_catalog.>) coalesce(last_archived_time, '-infinity')
  AND waiting IS NOT NULL THEN last_failed_wal END,
'at', extract(epoch FROM last_failed_time)::pg_catalog.int8,
'stalled', CASE WHEN waiting IS NOT NULL THEN extract(epoch FROM pg_catalog.now() OPERATOR(pg_catalog.-)
  greatest(waiting, last_archived_time, pg_catalog.pg_postmaster_start_time())) END,
'overrides', ARRAY(SELECT name FROM pg_catalog.pg_show_all_file_settings()
  WHERE sourcefile OPERATOR(pg_catalog.~~) '%/postgresql.auto.conf'
  AND (name OPERATOR(pg_catalog.=) ANY ('{archive_command,archive_library}')
    OR name OPERATOR(pg_catalog.=) 'default_transaction_read_only' AND setting OPERATOR(pg_catalog.~*) '^(on|[ty1])')),
'paused', CASE WHEN pg_catalog.pg_is_in_recovery() THEN pg_catalog.pg_is_wal_replay_paused() END,
'free', pg_catalog.current_setting('max_connections')::pg_catalog.int8
  OPERATOR(pg_catalog.-) pg_catalog.current_setting('superuser_reserved_connections')::pg_catalog.int8
  OPERATOR(pg_catalog.-) (SELECT pg_catalog.count(*) FROM pg_catalog.pg_stat_get_activity(NULL)
    WHERE backend_type OPERATOR(pg_catalog.=) 'client backend'
    AND pid OPERATOR(pg_catalog.<>) pg_catalog.pg_backend_pid()))
FROM pg_catalog.pg_stat_archiver,
  (SELECT pg_catalog.min(modification) AS waiting FROM pg_catalog.pg_ls_archive_statusdir()
  WHERE name OPERATOR(pg_catalog.~~) '%.ready'
  AND pg_catalog.current_setting('archive_mode') OPERATOR(pg_catalog.<>) 'off') oldest;
`

// serverFindings returns the faults of this member's PostgreSQL server. It runs its queries sequentially, because the
// server may have only one free connection.
func (r *Role) serverFindings(ctx context.Context, o *runner.Observer, node rest.Node) ([]runner.Finding, error) {
	if !node.Up() {
		return nil, nil
	}
	var s serverState
	if err := member.Server(o.View).Query(ctx, o, "postgres", readServerState, nil, &s); err != nil {
		return nil, fmt.Errorf("cannot query PostgreSQL: %w", err)
	}
	all := s.overrideFindings(o.View, node.TakesWrites())
	if node.TakesWrites() {
		all = slices.Concat(all, s.archiverFindings(ctx, o), s.connectionFindings(o.View))
	} else if s.Paused && !r.isDelayed() {
		all = append(all, pausedReplayFinding(o.View, node))
	}
	faults, err := localeFaults(ctx, o, node)
	if all = append(all, runner.Finding{}.Each(faults)...); err != nil {
		return all, err
	}
	faults, err = r.slotFaults(ctx, o, node)
	return append(all, runner.Finding{}.Each(faults)...), err
}

func pausedReplayFinding(v *runner.View, node rest.Node) runner.Finding {
	advice := sqlAdvice(v, "SELECT pg_catalog.pg_wal_replay_resume()")
	if node.PendingRestart { // PostgreSQL pauses if the primary has higher limits, and would shut down when resumed
		advice = "run restart.yml"
	}
	return runner.Finding{
		Layer: runner.LayerReplication, Kind: runner.FaultCause, Broken: true,
		Text: fmt.Sprintf("WAL replay is paused on %s, so its readers get old data: %s", v.Host.Name, advice),
	}
}

// psqlCommand returns the command that runs statements on this host's server.
func psqlCommand(v *runner.View, statements ...string) string {
	return fmt.Sprintf("`sudo -u postgres psql -p %d -c \"%s\"` on %s", postgresSection(v).Port,
		strings.Join(statements, `" -c "`), v.Host.Name)
}

func sqlAdvice(v *runner.View, statements ...string) string {
	return "run " + psqlCommand(v, statements...)
}

// overrideFindings reports settings of ALTER SYSTEM. With another archive_command, the archiver may report success for
// WAL that never reached a repository.
func (s serverState) overrideFindings(v *runner.View, isPrimary bool) (findings []runner.Finding) {
	for _, name := range s.Overrides {
		reset := sqlAdvice(v, "ALTER SYSTEM RESET "+name, "SELECT pg_catalog.pg_reload_conf()")
		f := runner.Finding{Text: name + " was set with ALTER SYSTEM, so "}
		switch {
		case name == "default_transaction_read_only":
			f.Text += "clients cannot write while this member is the leader: " + reset
			f.Layer, f.Broken = runner.LayerClients, isPrimary
		case v.Host.Archive() != nil:
			f.Text += "the backups may lack WAL: " + reset + ", then run backup.yml"
			f.Layer, f.Broken = runner.LayerArchive, isPrimary
		default:
			f.Text += "the backups may lack WAL: " + reset
		}
		findings = append(findings, f)
	}
	return findings
}

func (s serverState) connectionFindings(v *runner.View) []runner.Finding {
	if s.Free == nil || *s.Free > 0 {
		return nil
	}
	return []runner.Finding{{
		Layer: runner.LayerClients, Kind: runner.FaultCause, Broken: true, Settles: 10 * time.Second,
		Text: fmt.Sprintf("all connections of PostgreSQL on %s are in use, so it rejects new clients: end the sessions "+
			"that are not needed, or raise max_connections in postgres.parameters; see %s", v.Host.Name,
			psqlCommand(v, "SELECT usename, client_addr, state, state_change FROM pg_catalog.pg_stat_activity")),
	}}
}

const (
	// slowArchive is the time without progress after which the repositories' ports are probed.
	slowArchive = 5 * time.Second
	// stalledArchive is longer than the archiver's sleep after a failure, and than pgBackRest's timeouts.
	stalledArchive = 90 * time.Second
)

// archiverFindings reports a primary that cannot archive its WAL.
func (s serverState) archiverFindings(ctx context.Context, o *runner.Observer) []runner.Finding {
	if s.Segment == "" && s.Stalled < slowArchive.Seconds() {
		return nil
	}
	repositories := o.Group(runner.Backups)
	findings := reach.Probe(ctx, o, reach.PortsOf(o.View, "pgbackrest", false, repositories...)...)
	for i := range findings {
		findings[i].Certain = false // no wait of this role depends on the archive
	}
	f := runner.Finding{
		Layer: runner.LayerArchive, Broken: true, Settles: stalledArchive,
		Hosts: append(runner.Names(repositories), o.Host.Name),
	}
	switch {
	case s.Segment != "":
		f.Text = fmt.Sprintf("could not archive its WAL at %s (%s)", time.Unix(s.At, 0).UTC().Format("2006-01-02 15:04Z"),
			s.Segment)
	case len(findings) > 0 || s.Stalled >= stalledArchive.Seconds():
		f.Text, f.Broken = "has WAL to archive, and archive_command does not finish", o.Host.Archive() != nil
	default:
		return nil
	}
	advice := "See the output of archive_command in PostgreSQL's log"
	if logged := member.Logs(o.View).LastArchiveError(ctx, o); logged != "" {
		advice = "pgBackRest logged: " + logged + ": fix the cause, then run site.yml"
	}
	return append(findings, f.With(fmt.Sprintf("PostgreSQL on %s %s: the backups lack everything written since then, "+
		"and the unarchived WAL fills the disk. %s", o.Host.Name, f.Text, advice)))
}

// wakeArchiver makes a failing archiver try again now. It would otherwise sleep for a minute, and the diagnosis would
// report a failure whose cause is gone.
func wakeArchiver(ctx context.Context, t *runner.Target) error {
	if t.Check || t.Host.Archive() == nil || !rest.Of(t.Host).TakesWrites(ctx, t) {
		return nil
	}
	var s serverState
	server := member.Server(t.View)
	_ = server.Query(ctx, t, "postgres", readServerState, nil, &s) // the diagnosis reports the error
	if s.Segment == "" {
		return nil
	}
	return t.Ensure(ctx, modules.Always("the archiver retries", modules.Change{
		Summary: "its last attempt failed", Waits: true, Apply: func(ctx context.Context, h modules.Host) error {
			_, err := server.Read(ctx, h, "postgres", "SELECT pg_catalog.pg_reload_conf();\n", nil)
			return err
		},
	}))
}
