package patroni

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/psql"
	"github.com/pgrun/pgrun/roles/internal/status/memberlogin"
	"github.com/pgrun/pgrun/roles/internal/status/serverlimits"
	"github.com/pgrun/pgrun/roles/internal/status/sessions"
	"github.com/pgrun/pgrun/roles/internal/status/startup"
	"github.com/pgrun/pgrun/roles/patroni/internal/memberslot"
	"github.com/pgrun/pgrun/runner"
)

// serverState is what a running server reports about its own faults.
type serverState struct {
	Segment   string   // that the archiver last failed on, if it has not succeeded since
	At        int64    // the time of that failure
	Archived  string   // the file that the archiver last succeeded with
	Stalled   float64  // seconds for which WAL has waited while nothing was archived, at most since the promotion
	Overrides []string // settings of ALTER SYSTEM that break archiving or writes
	Suspect   bool     // its configuration files
	Paused    bool     // WAL replay
	Free      *int     // connections left for applications; exact below 100
	Command   string   // archive_command in quotes, if archive_mode is on
	DeadSlots []string
	Replay    replayState
	ReadOnly  []serverlimits.ReadOnlyScope
	Barred    []string // databases, by an import
	Limit     int      // max_connections
	Holder    struct { // the role with the most sessions
		Role     string
		Sessions int
	}
}

// readServerState counts clients only near the limit: pg_stat_get_activity takes time by the square of the sessions.
const readServerState = `WITH usable AS (SELECT pg_catalog.current_setting('max_connections')::pg_catalog.int8
  OPERATOR(pg_catalog.-) pg_catalog.current_setting('superuser_reserved_connections')::pg_catalog.int8
  OPERATOR(pg_catalog.-) coalesce(pg_catalog.current_setting('reserved_connections', true), '0')::pg_catalog.int8 AS n),
clients AS (SELECT pid, usesysid FROM pg_catalog.pg_stat_get_activity(NULL)
  WHERE backend_type OPERATOR(pg_catalog.=) 'client backend' AND (SELECT n FROM usable) OPERATOR(pg_catalog.<)
    (SELECT pg_catalog.count(*) OPERATOR(pg_catalog.+) 100 FROM pg_catalog.pg_stat_get_backend_idset()))
SELECT pg_catalog.json_build_object(
'segment', CASE WHEN last_failed_time OPERATOR(pg_catalog.>) coalesce(last_archived_time, '-infinity')
  AND waiting IS NOT NULL THEN last_failed_wal END,
'archived', last_archived_wal,
'at', extract(epoch FROM last_failed_time)::pg_catalog.int8,
'stalled', CASE WHEN waiting IS NOT NULL THEN extract(epoch FROM pg_catalog.now() OPERATOR(pg_catalog.-)
  greatest(waiting, last_archived_time, pg_catalog.pg_postmaster_start_time(),
    (SELECT pg_catalog.max(modification) FROM pg_catalog.pg_ls_waldir()
    WHERE name OPERATOR(pg_catalog.~~) '%.history'))) END,
'overrides', ARRAY(SELECT name FROM pg_catalog.pg_show_all_file_settings()
  WHERE sourcefile OPERATOR(pg_catalog.~~) '%/postgresql.auto.conf'
  AND (name OPERATOR(pg_catalog.=) ANY ('{archive_command,archive_library}')
    OR name OPERATOR(pg_catalog.=) 'default_transaction_read_only' AND setting OPERATOR(pg_catalog.~*) '^(on|[ty1])')),
'readonly', ` + serverlimits.SelectReadOnly + `,
'paused', CASE WHEN pg_catalog.pg_is_in_recovery() THEN pg_catalog.pg_is_wal_replay_paused() END,
'free', (SELECT n FROM usable) OPERATOR(pg_catalog.-) (SELECT pg_catalog.count(*) FROM clients
  WHERE pid OPERATOR(pg_catalog.<>) pg_catalog.pg_backend_pid()),
'command', CASE WHEN pg_catalog.current_setting('archive_mode') OPERATOR(pg_catalog.<>) 'off'
  THEN pg_catalog.format('"%s"', pg_catalog.current_setting('archive_command')) END,
'replay', (SELECT pg_catalog.json_build_object('position', pg_catalog.pg_last_wal_replay_lsn(), 'pid', pid,
    'backlog', pg_catalog.pg_wal_lsn_diff(pg_catalog.pg_last_wal_receive_lsn(), pg_catalog.pg_last_wal_replay_lsn()),
    'isrecent', pg_catalog.pg_last_xact_replay_timestamp() OPERATOR(pg_catalog.>)
      (pg_catalog.now() OPERATOR(pg_catalog.-) '5 s'::pg_catalog.interval),
    'waits', pg_catalog.concat_ws(' ', wait_event_type, wait_event))
  FROM pg_catalog.pg_stat_get_activity(NULL) WHERE backend_type OPERATOR(pg_catalog.=) 'startup'
  AND (SELECT pg_catalog.pg_is_in_recovery())),
'barred', ` + member.SelectBlocked + `,
'suspect', ` + startup.SelectSuspicion + `,
'deadslots', ` + memberslot.SelectInvalidated + `,
'limit', pg_catalog.current_setting('max_connections')::pg_catalog.int8,
'holder', (SELECT pg_catalog.json_build_object('role', pg_catalog.pg_get_userbyid(usesysid),
    'sessions', pg_catalog.count(*))
  FROM clients GROUP BY usesysid ORDER BY pg_catalog.count(*) DESC LIMIT 1))
FROM pg_catalog.pg_stat_archiver,
  (SELECT pg_catalog.min(modification) AS waiting FROM pg_catalog.pg_ls_archive_statusdir()
  WHERE name OPERATOR(pg_catalog.~~) '%.ready'
  AND pg_catalog.current_setting('archive_mode') OPERATOR(pg_catalog.<>) 'off') oldest;
`

// serverFindings returns the faults of this member's PostgreSQL server. It runs its queries sequentially, because the
// server may have only one free connection.
func (r *Role) serverFindings(ctx context.Context, server *sessions.Server, node rest.Node, measures bool,
) ([]runner.Finding, []runner.Note, error) {
	var waits []runner.Finding
	if !node.Up() {
		if measures && node.State == "unknown" { // Patroni's own query may have met a lock, or no free connection
			waits, _ = server.FindWaits(ctx) // that state is a fault already
		}
		return waits, nil, nil
	}
	s, hangs, unread := readServer(ctx, server.Observer, node.TakesWrites())
	if hangs = append(hangs, memberlogin.ExplainRefusal(ctx, server.Observer, unread)...); len(hangs) > 0 {
		return hangs, nil, nil
	}
	server.IsNearlyFull = s.Free != nil && *s.Free < minFreeConnections
	var unwatched error
	if measures {
		waits, unwatched = server.FindWaits(ctx)
	}
	if unread != nil {
		return waits, nil, unread
	}
	server.IsPrimary, server.Barred = node.TakesWrites(), s.Barred
	others, err := r.judgeServer(ctx, server.Observer, node, s)
	connections := s.connectionFindings(server.Login())
	var coming []runner.Finding
	var notes []runner.Note
	if measures {
		lockouts, unchecked := memberlogin.Report(ctx, server.Observer)
		others = append(others, startup.Confirm(ctx, server.Observer, s.Suspect)...)
		coming, notes = serverlimits.Report(ctx, server.Observer, node, r.watchdogSpec())
		coming, notes = append(coming, lockouts...), append(notes, unchecked...)
	}
	return slices.Concat(waits, connections, others, coming), notes, errors.Join(unwatched, err)
}

// judgeServer returns the faults of the server's settings, archiver, replay, locales and slots.
func (r *Role) judgeServer(ctx context.Context, o *runner.Observer, node rest.Node, s serverState,
) ([]runner.Finding, error) {
	all := slices.Concat(s.overrideFindings(o.View, node.TakesWrites()), memberslot.Findings(o.View, node, s.DeadSlots))
	switch {
	case node.TakesWrites():
		all = slices.Concat(all, s.archiverFindings(ctx, o), s.commandFindings(o.View),
			serverlimits.CheckReadOnly(ctx, o, s.ReadOnly, s.Barred))
		if !slices.ContainsFunc(all, func(f runner.Finding) bool { return f.Stops&runner.Restore != 0 }) {
			all = append(all, s.lostTailFindings(ctx, o, node)...)
		}
	case r.isDelayed():
	case s.Paused:
		all = append(all, pausedReplayFinding(o.View, node))
	default:
		stalled, err := s.Replay.findStall(ctx, o, replayState.suspectStall)
		if all = append(all, stalled...); err != nil {
			return all, err
		}
	}
	faults, err := localeFaults(ctx, o, node)
	if all = append(all, faults...); err != nil {
		return all, err
	}
	faults, err = r.slotFaults(ctx, o, node)
	return append(all, faults...), err
}

func pausedReplayFinding(v *runner.View, node rest.Node) runner.Finding {
	cure := psql.Run(v.Host, "SELECT pg_catalog.pg_wal_replay_resume()")
	if node.PendingRestart { // PostgreSQL pauses if the primary has higher limits, and would shut down when resumed
		cure = advice.Run("restart.yml")
	}
	f := runner.Finding{Code: fault.ReplayPaused, Layer: runner.LayerReplication, Kind: runner.FaultCause, Broken: true}
	return f.Cure("WAL replay is paused on "+v.Host.Name, cure).Explain("Its readers get old data.")
}

// overrideFindings reports settings of ALTER SYSTEM. With another archive_command, the archiver may report success for
// WAL that never reached a repository.
func (s serverState) overrideFindings(v *runner.View, isPrimary bool) (findings []runner.Finding) {
	for _, name := range s.Overrides {
		reset := psql.Run(v.Host, "ALTER SYSTEM RESET "+name, "SELECT pg_catalog.pg_reload_conf()")
		f, what := runner.Finding{Code: fault.ArchiveCommandChanged, Object: name}, name+" was set with ALTER SYSTEM"
		switch {
		case name == "default_transaction_read_only":
			f = runner.Finding{
				Code:  fault.ReadOnlyDefault,
				Layer: runner.LayerClients, Kind: runner.FaultCause, Broken: isPrimary, Stops: runner.Writes | runner.Failover,
				Harm: "clients cannot write on " + v.Host.Name,
			}
			f = f.Cure(what, reset).Explain("It is on, so clients cannot write while this member is the leader.")
		case v.Host.Archive() != nil:
			f.Layer, f.Kind, f.Broken = runner.LayerArchive, runner.FaultCause, isPrimary
			f = f.Cure(what, reset.Say("; then ").Run("backup.yml")).Explain("The backups may lack WAL.")
			if isPrimary {
				f.Stops, f.Harm = runner.Restore, "the backups may lack WAL"
			}
		default:
			f = f.Cure(what, reset).Explain("The backups may lack WAL.")
		}
		findings = append(findings, f)
	}
	return findings
}

// minFreeConnections is fewer than full pools leave: their sizes keep 22 connections for Patroni, pgrun and monitoring.
const minFreeConnections = 10

// connectionFindings reports a server that rejects new clients, or does so whenever a few more arrive. It never
// fails a run: the load is the application's.
func (s serverState) connectionFindings(login psql.Login) []runner.Finding {
	if s.Free == nil || *s.Free > 0 && *s.Free >= min(minFreeConnections, s.Limit/10) {
		return nil
	}
	f := runner.Finding{Code: fault.ConnectionLimit, Layer: runner.LayerClients, Kind: runner.FaultCause}
	what := fmt.Sprintf("PostgreSQL on %s has only %d of its %d connections left", login.Server.Name, *s.Free,
		s.Limit)
	if *s.Free <= 0 { // clients that are connected, and those of a pool, go on
		what = fmt.Sprintf("all connections of PostgreSQL on %s are in use, so it rejects new clients", login.Server.Name)
		f.Hinders, f.Harm = runner.Writes|runner.Reads, login.Server.Name+" rejects new clients"
	}
	f = f.Cure(what,
		psql.Sessions{Server: login.Server, AsWALSender: login.AsWALSender, Role: s.Holder.Role}.AdviseEnd().
			Say("; or raise max_connections in postgres.parameters"))
	return []runner.Finding{f.Explain("The role %q has %d of them.", journald.Clean(s.Holder.Role), s.Holder.Sessions)}
}

// showLimits is the action queries.Limits.
func showLimits(ctx context.Context, o *runner.Observer) (answer queries.Reached, _ error) {
	server := sessions.NewServer(o)
	s, _, err := readServer(ctx, server.Observer, false)
	if err != nil {
		return answer, err
	}
	for _, f := range s.connectionFindings(server.Login()) {
		answer = queries.Reached{queries.MemberLimit: f.What.String()}
	}
	return answer, nil
}
