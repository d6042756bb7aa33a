package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

// prepareTakeover prepares the copy for clients without the source, and notes what it may lack. In read-only mode, it
// only refuses and notes.
func (t *task) prepareTakeover(ctx context.Context) error {
	isSilent := true
	for i, host := range t.Source.Hosts {
		isSilent = !t.refuseOpenSource(ctx, host, t.Source.Ports[i]) && isSilent
	}
	if isSilent {
		if err := t.refuseSendingSource(ctx); err != nil {
			return err
		}
	}
	if len(t.reply.Obstacles) > 0 {
		return errObstructed
	}
	if t.HasAllRows {
		return nil
	}
	if err := t.forAll((*link).requireComplete)(ctx); err != nil {
		return err
	}
	if len(t.reply.Obstacles) > 0 {
		return errObstructed
	}
	return t.forAll((*link).prepareCopyForClients)(ctx)
}

// isSilence reports whether a failed login has got no answer from a server.
func isSilence(err error) bool {
	if _, is := errors.AsType[*pgconn.PgError](err); is {
		return false
	}
	if failed, is := errors.AsType[*net.OpError](err); is {
		return failed.Op != "remote error" // an alert of TLS
	}
	_, isUnknown := errors.AsType[*net.DNSError](err)
	return isUnknown || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, io.EOF) ||
		errors.Is(err, io.ErrUnexpectedEOF)
}

// refuseOpenSource refuses unless a host of the source is silent or blocked. A replica counts: it can be promoted.
//
// Bounded: it reads only catalogs.
func (t *task) refuseOpenSource(ctx context.Context, host, port string) (responds bool) {
	const fix = "run this again without -e ignore=source; or, if the source is of no use any more, shut it down first"
	for _, database := range t.Databases {
		s := t.describeSource(database)
		s.server.Hosts, s.server.Ports = []string{host}, []string{port}
		s.isSkipped, s.isReadOnly, s.keywords = false, true, "target_session_attrs=any"
		bounded, stop := context.WithTimeout(ctx, time.Minute)
		isClosed, err := s.isClosedToClients(bounded)
		stop()
		s.close(ctx)
		switch {
		case isSilence(s.loginError):
			t.note("the source does not respond on " + host + ". If clients can still reach it, there are two primaries")
			return false
		case hasState(s.loginError, "3D000"): // the database was dropped
		case err != nil:
			t.refuse(fmt.Sprintf("the source responds on %s, and may accept writes (%v)", host, err), advice.Say(fix))
			return true
		case !isClosed:
			t.refuse("the source responds on "+host+", and "+database+" is open to clients there, so this cluster would be "+
				"a second primary", advice.Say(fix))
		default:
			t.note(database + ": the source responds on " + host + ", and blocks connections; nothing more is copied from it")
		}
	}
	return true
}

// refuseSendingSource finds a source that only new connections miss, as after a failure of DNS.
func (t *task) refuseSendingSource(ctx context.Context) error {
	isSending, err := t.keep(t.describeLocal("postgres")).queryBool(ctx, `SELECT true FROM pg_catalog.pg_stat_subscription
  WHERE subname OPERATOR(pg_catalog.=) 'pgrun_import' AND received_lsn IS NOT NULL
    AND pg_catalog.now() OPERATOR(pg_catalog.-) last_msg_receipt_time OPERATOR(pg_catalog.<) '5 s' LIMIT 1`)
	if isSending {
		t.refuse("the source accepts no new connection, but has sent changes in the last 5 s, so it may accept writes",
			advice.Say("make sure that it is shut down, and run this again"))
	}
	return err
}

func (s *session) isClosedToClients(ctx context.Context) (bool, error) {
	if is, err := s.isBlocked(ctx); !is {
		return false, err
	}
	clients, err := s.listClients(ctx)
	return len(filter(clients, func(c client) bool { return !c.IsPassing })) == 0, err
}

// selectUnfinished returns what a copy lacks, or NULL. A table's verdict is empty from just before it is emptied. Once
// the subscription is gone, the answer is the one that recordEnd has stored.
const selectUnfinished = `WITH states AS (SELECT srrelid, srsubstate FROM pg_catalog.pg_subscription_rel
  JOIN pg_catalog.pg_subscription s ON s.oid OPERATOR(pg_catalog.=) srsubid
  WHERE subname OPERATOR(pg_catalog.=) 'pgrun_import'),
emptied AS (SELECT pg_catalog.to_regclass(name) AS id FROM pgrun_import.facts
    WHERE kind OPERATOR(pg_catalog.=) 'verified' AND value OPERATOR(pg_catalog.=) ''
  UNION SELECT srrelid FROM states EXCEPT SELECT srrelid FROM states WHERE srsubstate OPERATOR(pg_catalog.=) 'r'),
lacks AS (SELECT pg_catalog.concat('rows of ', id) AS what FROM emptied WHERE id IS NOT NULL
  UNION SELECT 'indexes or constraints' FROM pgrun_import.facts WHERE kind OPERATOR(pg_catalog.=) 'deferred'
  UNION SELECT 'all rows' WHERE NOT EXISTS (SELECT FROM states) AND NOT EXISTS (SELECT FROM pgrun_import.facts
    WHERE kind OPERATOR(pg_catalog.=) 'schema' AND name OPERATOR(pg_catalog.=) 'fingerprint')
  ORDER BY 1 LIMIT 10)
SELECT coalesce((SELECT value FROM pgrun_import.facts WHERE kind OPERATOR(pg_catalog.=) 'schema'
    AND name OPERATOR(pg_catalog.=) 'unfinished' AND NOT EXISTS (SELECT FROM states)),
  (SELECT pg_catalog.string_agg(what, ', ') FROM lacks))`

// adviceToAbandon is the way out for an incomplete copy whose source is gone.
const adviceToAbandon = "postgres can still dump what has arrived, until the next import. To abandon the copy, run " +
	"`pgrun import-undo.yml -e ignore=source`"

// findLacks queries the database, since the procedure state does not know of a copy that ended without a controller.
func (l *link) findLacks(ctx context.Context) (string, error) {
	isCopied, err := l.isSchemaCopied(ctx)
	if err != nil {
		return "", err
	}
	if !isCopied {
		return "its schema", nil
	}
	return l.local.queryValue(ctx, selectUnfinished)
}

func (l *link) requireComplete(ctx context.Context) error {
	lacks, err := l.findLacks(ctx)
	switch what := "the copy of " + l.database + " is incomplete, and lacks " + lacks; {
	case lacks == "":
	case l.WasDrained: // the source is blocked, so there is nothing to go back to
		l.warn(what)
	default:
		l.refuse(what, advice.Format(adviceToAbandon))
	}
	return err
}

func (l *link) prepareCopyForClients(ctx context.Context) error {
	if is, err := l.local.isBlocked(ctx); !is {
		return err // clients use it already
	}
	sequences, err := queryRows[sequence](ctx, l.local, selectSequences)
	if err != nil {
		return err
	}
	if err := l.noteLacks(ctx); err != nil {
		return err
	}
	if l.noteSequences(sequences); l.isReadOnly {
		return nil
	}
	if err := l.stopReceiving(ctx); err != nil {
		return err
	}
	return l.advanceSequences(ctx, sequences)
}

func (l *link) noteNamed(what string, names []string) {
	if len(names) > 0 {
		l.note(l.database + ": " + what + ": " + joinNames(names))
	}
}

// selectStale returns the relations that the subscription does not keep up to date.
const selectStale = `WITH stale AS (SELECT c.oid::pg_catalog.regclass AS name, relkind FROM ` + userRelations + `
  AND NOT c.oid OPERATOR(pg_catalog.=) ANY (SELECT coalesce(pg_catalog.to_regclass(name), 0) FROM pgrun_import.facts
    WHERE kind OPERATOR(pg_catalog.=) 'verified' AND value OPERATOR(pg_catalog.<>) ''
    UNION SELECT srrelid FROM pg_catalog.pg_subscription_rel))
SELECT ARRAY(SELECT name FROM stale WHERE relkind OPERATOR(pg_catalog.=) 'r') AS tables,
  ARRAY(SELECT name FROM stale WHERE relkind OPERATOR(pg_catalog.=) 'm') AS views`

func (l *link) noteLacks(ctx context.Context) error {
	known, err := l.local.readFacts(ctx, factSchema)
	if err != nil {
		return err
	}
	if known["fingerprint"] == "" {
		l.note(l.database + ": the first run has not ended, so the rows may be unverified, and all large objects, " +
			"statistics and values of sequences may be missing")
	}
	lastRun := strings.TrimSuffix("the last run of the import ("+known["copied"]+")", " ()")
	if applied := l.findLastApplied(ctx, known); applied != "" {
		l.note(l.database + ": the copy lacks what the source committed after " + applied + ", its last applied change")
	} else {
		l.note(l.database + ": the time of the last applied change is unknown, so the copy may lack any change after " +
			lastRun)
	}
	l.note(l.database + ": large objects, roles, passwords, privileges and the schema lack the changes after " + lastRun)
	stale, err := queryRow[struct{ Tables, Views []string }](ctx, l.local, selectStale)
	if err != nil {
		return err
	}
	l.noteNamed("these tables are not replicated, and have the rows of that run or none", stale.Tables)
	l.noteNamed("these materialized views are stale until you refresh them", stale.Views)
	mismatches, err := l.readMismatches(ctx)
	if err != nil {
		return err
	}
	l.noteNamed("these tables have failed their verification", listMismatched(mismatches))
	writes, err := l.local.queryValue(ctx, selectWriteState)
	if !strings.HasSuffix(known["epoch"], " "+writes) {
		l.note(l.database + ": the copy may have been written to since its last verification")
	}
	return err
}

// selectLastCommit returns the arguments of pg_waldump for the WAL that ends with the last applied commit.
const selectLastCommit = `SELECT pg_catalog.current_setting('data_directory') AS data,
  pg_catalog.left(pg_catalog.pg_walfile_name(local_lsn), 8) AS timeline, local_lsn AS last,
  local_lsn OPERATOR(pg_catalog.-) 65536 AS first
FROM pg_catalog.pg_replication_origin_status JOIN pg_catalog.pg_subscription s
  ON external_id OPERATOR(pg_catalog.=) pg_catalog.concat('pg_', s.oid)
WHERE local_lsn OPERATOR(pg_catalog.>) '0/0' AND subname OPERATOR(pg_catalog.=) 'pgrun_import'
  AND subdbid OPERATOR(pg_catalog.=) ` + thisDatabase

var originTime = regexp.MustCompile(`origin: node \d+, lsn \S+ at (\S+ [\d:]+)\.\d+( \S+)\s*$`)

// findLastApplied returns when the source committed the last change that has arrived, or "". PostgreSQL keeps that
// time only in the commit's WAL record, which may be gone.
func (l *link) findLastApplied(ctx context.Context, known facts) string {
	wal, _ := queryRow[struct{ Data, Timeline, First, Last string }](ctx, l.local, selectLastCommit)
	timeline, err := strconv.ParseUint(wal.Timeline, 16, 32)
	if err != nil {
		return known["applied"]
	}
	records, _ := l.runProgram(ctx, nil, "pg_waldump", "--rmgr=Transaction", "--path="+wal.Data,
		"--timeline="+strconv.FormatUint(timeline, 10), "--start="+wal.First, "--end="+wal.Last)
	if m := originTime.FindStringSubmatch(records); m != nil {
		return m[1] + m[2]
	}
	return ""
}

// recordEnd keeps what only the subscription knows, before it is dropped.
func (l *link) recordEnd(ctx context.Context) error {
	if l.name == Reverse {
		return nil
	}
	lacks, err := l.local.queryValue(ctx, selectUnfinished)
	if err != nil {
		return err
	}
	return l.local.exec(ctx, factSchema.formatStore(facts{"unfinished": lacks, "applied": l.findLastApplied(ctx, nil)}))
}
