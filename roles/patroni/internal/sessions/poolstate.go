package sessions

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/observed"
	"github.com/pgrun/pgrun/internal/pgcodes"
	"github.com/pgrun/pgrun/roles/internal/journal"
	"github.com/pgrun/pgrun/roles/internal/logfaults"
	"github.com/pgrun/pgrun/roles/internal/pooling"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/runner"
)

// evidence is what the server knows about a suspect's sessions, and about the relation that they failed on.
type evidence struct {
	Sessions []session // those that are still open
	// Schema has a permanent relation of that name which the role may use.
	Schema            string
	IsTemporary       bool
	MayRead, MayDoAll bool
}

const readEvidence = `SELECT pg_catalog.json_build_object('sessions', (SELECT pg_catalog.json_agg(a) FROM (
    SELECT pid, backend_start AS began, client_port AS port
    FROM pg_catalog.unnest(:'pids'::pg_catalog.int4[]) one, pg_catalog.pg_stat_get_activity(one)) a),
  'schema', pg_catalog.min(nspname::pg_catalog.text) FILTER (WHERE relpersistence OPERATOR(pg_catalog.<>) 't'
    AND pg_catalog.has_schema_privilege(:'role', n.oid, 'USAGE')),
  'istemporary', pg_catalog.bool_or(relpersistence OPERATOR(pg_catalog.=) 't'),
  'mayread', pg_catalog.bool_and(pg_catalog.has_table_privilege(:'role', c.oid, 'SELECT')),
  'maydoall', pg_catalog.bool_and(pg_catalog.has_table_privilege(:'role', c.oid, privilege) AND NOT relrowsecurity))
FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid OPERATOR(pg_catalog.=) relnamespace,
  pg_catalog.unnest('{SELECT,INSERT,UPDATE,DELETE}'::pg_catalog.text[]) privilege
WHERE relname OPERATOR(pg_catalog.=) :'relation';
`

// ExaminePoolSuspects keeps the errors that the catalog does not explain, for ListSessionStates. It returns notes on
// those for which there can be no proof.
func (s *Server) ExaminePoolSuspects(ctx context.Context, suspects []logfaults.PoolSuspect) (notes []runner.Note) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	for _, suspect := range suspects {
		m := suspect.Last
		who := fmt.Sprintf("the role %s in the database %s", journal.Clean(m.User), journal.Clean(m.Database))
		if suspect.Cause == pgcodes.ForeignTimeout {
			notes = append(notes, runner.Note{Subject: "errors", Text: fmt.Sprintf("%s had %s; if it has not set that "+
				"timeout, another client has left it in PgBouncer's pool, and reconnect.yml removes it", who, suspect.Errors)})
			continue
		}
		var found evidence
		pids := strings.NewReplacer("[", "{", "]", "}", " ", ",").Replace(fmt.Sprint(suspect.PIDs))
		values := map[string]string{"pids": pids, "role": m.User, "relation": suspect.Relation}
		if err := member.Server(s.View).Query(ctx, s, m.Database, readEvidence, values, &found); err != nil {
			continue // the role or the database may be gone; a note has the errors
		}
		cause, prevention := found.explain(suspect)
		if cause == "" {
			continue
		}
		for _, victim := range found.Sessions {
			s.sessionStates = append(s.sessionStates, observed.SessionState{
				Code: fault.PoolSessionState, Object: journal.Clean(m.User) + "/" + m.State, Query: suspect.Statement,
				PID: victim.PID, IsOnSocket: victim.Port < 0, Start: victim.Began,
				What:   fmt.Sprintf("statements of %s fail in PgBouncer's pool; %s; %s", who, cause, suspect.Errors),
				Advice: pooling.AdviseReconnect(prevention),
			})
		}
	}
	return notes
}

// explain returns "" if the statement would have failed in a session of its own too.
func (e evidence) explain(suspect logfaults.PoolSuspect) (cause, prevention string) {
	const orDirect = ", or " + pooling.UseDirect
	switch c := suspect.Cause; {
	case (c == pgcodes.HiddenRelation || c == pgcodes.LeftTempTable) && e.IsTemporary:
		return "a temporary table stays on the pooled connection that created it",
			"use ON COMMIT DROP within one transaction" + orDirect
	case c == pgcodes.HiddenRelation && e.Schema != "":
		return "the relation exists in the schema " + journal.Clean(e.Schema) + ", but a pooled connection has another " +
				"search_path, as after a SET, a pg_dump or a pg_restore through the pool",
			"put search_path into the role's settings, and give dumps and psql " + pooling.UseDirect
	case c == pgcodes.ForeignRole && e.isPermitted(suspect.Last.Statement):
		return "the role has the privilege, so a SET ROLE or a SET row_security is in effect on a pooled connection",
			"use SET LOCAL" + orDirect
	case c == pgcodes.HeldCursor:
		return "a cursor WITH HOLD stays on the pooled connection that declared it",
			"use cursors only within a transaction (in Django, set DISABLE_SERVER_SIDE_CURSORS)" + orDirect
	case c == pgcodes.UnnamedStatement:
		return "a driver prepares a statement on one pooled connection and executes it on another",
			"use the driver's settings for a pool (connect --driver)" + orDirect
	}
	return "", ""
}

func (e evidence) isPermitted(statement string) bool {
	words := strings.Fields(strings.ToUpper(statement))
	switch {
	case len(words) == 0:
		return false
	case words[0] == "SELECT" && !slices.Contains(words, "FOR"):
		return e.MayRead
	}
	return e.MayDoAll && slices.Contains([]string{"SELECT", "INSERT", "UPDATE", "DELETE", "WITH"}, words[0])
}
