package importer

import (
	"context"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/modules/quote"
)

// A trigger on each table of a blocked side records the transactions that write there. Unlike a statistics counter,
// the record commits with the write, and survives a crash or a failover with it. It is a statement trigger, so it costs
// the subscription nothing for a row.

// recordWrite is the body of the trigger function. It adds one fact for each transaction.
const recordWrite = `BEGIN
IF pg_catalog.current_setting('pgrun_import.has_written', true) OPERATOR(pg_catalog.=) 'yes'
  OR pg_catalog.pg_trigger_depth() OPERATOR(pg_catalog.=) 1
  AND (pg_catalog.current_setting('application_name') OPERATOR(pg_catalog.=) 'pgrun_import'
    OR EXISTS (SELECT FROM pg_catalog.pg_stat_subscription WHERE subname OPERATOR(pg_catalog.~) '^pgrun_import'
      AND pid OPERATOR(pg_catalog.=) pg_catalog.pg_backend_pid())) THEN
  RETURN NULL;
END IF;
PERFORM pg_catalog.set_config('pgrun_import.has_written', 'yes', true);
INSERT INTO pgrun_import.facts VALUES ('written', TG_RELID::pg_catalog.regclass,
  pg_catalog.concat(TG_OP, ' by ', session_user));
RETURN NULL;
END`

func formatWriteFunction(body string) string {
	return "CREATE OR REPLACE FUNCTION pgrun_import.record_write() RETURNS pg_catalog.trigger LANGUAGE plpgsql " +
		"SECURITY DEFINER SET search_path TO pg_catalog, pg_temp AS " + quote.Literal(body)
}

const (
	isWriteFunction = " OPERATOR(pg_catalog.=) pg_catalog.to_regproc('pgrun_import.record_write')"
	writeTriggers   = "pg_catalog.pg_trigger WHERE tgfoid" + isWriteFunction
	commitLazily    = "SET LOCAL synchronous_commit TO off"
)

// listUnwatched returns the tables that need the trigger and lack it. A statement fires only the triggers of the table
// that it names, so parents need one too.
func (s *session) listUnwatched(ctx context.Context, tables []string) ([]string, error) {
	return s.queryList(ctx, `WITH RECURSIVE wanted(id) AS (
  SELECT pg_catalog.to_regclass(name)::pg_catalog.oid FROM pg_catalog.unnest(`+literals(tables)+`) name
  UNION SELECT inhparent FROM wanted JOIN pg_catalog.pg_inherits ON inhrelid OPERATOR(pg_catalog.=) id)
SELECT id::pg_catalog.regclass FROM wanted WHERE id IS NOT NULL AND NOT EXISTS (SELECT FROM `+writeTriggers+`
  AND tgrelid OPERATOR(pg_catalog.=) id AND tgenabled OPERATOR(pg_catalog.=) 'A')`)
}

// watchWrites watches the replicated tables of the receiving side.
func (l *link) watchWrites(ctx context.Context) error {
	if err := l.to.requireBlocked(ctx); err != nil {
		return err
	}
	if err := l.catchUp(ctx); err != nil { // a long transaction of the subscription would hold the locks
		return err
	}
	return l.watchTables(ctx, l.to, listNames(l.replicated), commitLazily)
}

// watchTables creates the missing triggers. Each has its own transaction, which cannot deadlock with the subscription,
// and which ends with the given statement.
func (l *link) watchTables(ctx context.Context, s *session, tables []string, last string) error {
	body, err := s.queryValue(ctx, "SELECT prosrc FROM pg_catalog.pg_proc WHERE oid"+isWriteFunction)
	if err != nil {
		return err
	}
	if body != recordWrite {
		if err := s.exec(ctx, formatWriteFunction(recordWrite), last); err != nil {
			return err
		}
	}
	unwatched, err := s.listUnwatched(ctx, tables)
	if err != nil {
		return err
	}
	var denied []string
	for _, name := range unwatched {
		switch err := s.watchTable(ctx, name, last); {
		case hasState(err, stateNoPrivilege):
			denied = append(denied, name)
		case err != nil:
			return fmt.Errorf("cannot create pgrun's trigger on %s: %w", name, err)
		}
		l.progress.beat()
	}
	l.warnNamed(s.server.User+" may not create triggers on these tables of "+l.database+" on "+s.name+
		", so a write to them would go unnoticed", denied)
	return nil
}

func (s *session) watchTable(ctx context.Context, name, last string) error {
	enable := "ALTER TABLE ONLY " + name + " ENABLE ALWAYS TRIGGER " + Forward
	err := s.execYielding(ctx, "CREATE TRIGGER "+Forward+" BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON "+name+
		" EXECUTE FUNCTION pgrun_import.record_write()", enable, commitLazily, last)
	if hasState(err, "42710") { // duplicate_object: somebody has disabled it
		return s.execYielding(ctx, enable, last)
	}
	return err
}

// selectWriteState changes with each recorded write, and with each change of the triggers.
const selectWriteState = `SELECT pg_catalog.concat_ws(':',
  (SELECT pg_catalog.count(*) FROM pgrun_import.facts WHERE kind OPERATOR(pg_catalog.=) 'written'),
  (SELECT xmin FROM pg_catalog.pg_proc WHERE oid` + isWriteFunction + `),
  (SELECT pg_catalog.sum(xmin::pg_catalog.text::pg_catalog.int8) FROM ` + writeTriggers + `))`

// refuseOpenWrites refuses the writes that are recorded but not committed yet.
func (l *link) refuseOpenWrites(ctx context.Context) error {
	writers, err := l.to.queryList(ctx, `SELECT coalesce(pid::pg_catalog.text, 'none (prepared)') FROM pg_catalog.pg_locks
  WHERE relation OPERATOR(pg_catalog.=) 'pgrun_import.facts'::pg_catalog.regclass
    AND mode OPERATOR(pg_catalog.=) 'RowExclusiveLock' AND database OPERATOR(pg_catalog.=) `+thisDatabase)
	l.refuseNamed("", "open transactions have written to "+l.database+" on "+l.to.name+", with these process IDs", writers,
		advice.Say("roll them back, and run this again"))
	return err
}

func (s *session) listTriggerDrops(ctx context.Context) ([]string, error) {
	return s.queryList(ctx,
		"SELECT pg_catalog.format('DROP TRIGGER IF EXISTS %I ON %s', tgname, tgrelid::pg_catalog.regclass) FROM "+
			writeTriggers)
}

// unwatchWrites makes the triggers do nothing, and drops them for as long as hasTime allows. It skips a table that is
// in use, so that no client waits. Remove drops the rest.
func (l *link) unwatchWrites(ctx context.Context, hasTime func() bool) error {
	drops, err := l.to.listTriggerDrops(ctx)
	if len(drops) == 0 {
		return err
	}
	if err := l.to.exec(ctx, formatWriteFunction("BEGIN RETURN NULL; END")); err != nil {
		return err
	}
	for ; len(drops) > 0 && hasTime(); drops = drops[1:] {
		switch err := l.to.exec(ctx, "SET LOCAL lock_timeout TO 50", commitLazily, drops[0]); {
		case hasState(err, stateLockTimeout):
		case err != nil:
			return err
		}
		l.progress.beat()
	}
	return nil
}

// maxUnwatchTime is what the triggers may add to the outage. Unsubscribe drops those that are left.
const maxUnwatchTime = 200 * time.Millisecond

// unblockReceiver unblocks the receiving side.
func (t *task) unblockReceiver(ctx context.Context) error {
	began := time.Now()
	hasTime := func() bool { return time.Since(began) < maxUnwatchTime }
	return t.forAll(func(l *link, ctx context.Context) error { return l.unwatchWrites(ctx, hasTime) },
		func(l *link, ctx context.Context) error { return l.to.unblockConnections(ctx) })(ctx)
}
