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
	// IsVisible is set if the relation is in a schema that the role may use.
	IsVisible         bool
	IsTemporary       bool
	MayRead, MayDoAll bool
}

const readEvidence = `SELECT pg_catalog.json_build_object('sessions', (SELECT pg_catalog.json_agg(a) FROM (
    SELECT pid, backend_start AS began, client_port AS port
    FROM pg_catalog.unnest(:'pids'::pg_catalog.int4[]) one, pg_catalog.pg_stat_get_activity(one)) a),
  'isvisible', pg_catalog.bool_or(pg_catalog.has_schema_privilege(:'role', relnamespace, 'USAGE')),
  'istemporary', pg_catalog.bool_or(relpersistence OPERATOR(pg_catalog.=) 't'),
  'mayread', pg_catalog.bool_and(pg_catalog.has_table_privilege(:'role', c.oid, 'SELECT')),
  'maydoall', pg_catalog.bool_and(pg_catalog.has_table_privilege(:'role', c.oid, privilege) AND NOT relrowsecurity))
FROM pg_catalog.pg_class c, pg_catalog.unnest('{SELECT,INSERT,UPDATE,DELETE}'::pg_catalog.text[]) privilege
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
		cause := found.confirmCause(suspect)
		if cause == pgcodes.NotByPool {
			continue
		}
		for _, victim := range found.Sessions {
			s.sessionStates = append(s.sessionStates, observed.SessionState{
				Code: fault.PoolSessionState, Object: journal.Clean(m.User) + "/" + m.State, Query: suspect.Statement,
				PID: victim.PID, IsOnSocket: victim.Port < 0, Start: victim.Began,
				What:   fmt.Sprintf("statements of %s fail in PgBouncer's pool; %s", who, suspect.Errors),
				Advice: pooling.AdviseByCause(cause),
			})
		}
	}
	return notes
}

// confirmCause returns NotByPool if the statement would have failed in a session of its own too.
func (e evidence) confirmCause(suspect logfaults.PoolSuspect) pgcodes.PoolCause {
	switch c := suspect.Cause; {
	case c == pgcodes.HiddenRelation && e.IsTemporary:
		return pgcodes.LeftTempTable
	case c == pgcodes.HiddenRelation && !e.IsVisible, c == pgcodes.LeftTempTable && !e.IsTemporary,
		c == pgcodes.ForeignRole && !e.isPermitted(suspect.Last.Statement):
		return pgcodes.NotByPool
	}
	return suspect.Cause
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
