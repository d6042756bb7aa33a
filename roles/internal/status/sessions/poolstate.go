package sessions

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/pgcodes"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/pooling"
	"github.com/pgrun/pgrun/roles/internal/status/logfaults"
	"github.com/pgrun/pgrun/runner"
)

// evidence is what the server knows about a suspect's sessions, and about the relation that they failed on.
type evidence struct {
	Sessions []session // those that are still open
	// IsVisible is set if a new session of the role would find the relation.
	Exists, IsVisible bool
	IsTemporary       bool
	MayRead, MayDoAll bool
}

// readEvidence takes the search_path from the first of: the settings of role and database, the files, the default.
const readEvidence = `WITH path AS (SELECT coalesce(
  (SELECT pg_catalog.substr(line, 13) FROM pg_catalog.pg_db_role_setting, pg_catalog.unnest(setconfig) line
    WHERE pg_catalog.starts_with(line, 'search_path=')
      AND (setrole OPERATOR(pg_catalog.=) 0 OR pg_catalog.pg_get_userbyid(setrole) OPERATOR(pg_catalog.=) :'role')
      AND (setdatabase OPERATOR(pg_catalog.=) 0 OR setdatabase OPERATOR(pg_catalog.=) ANY (SELECT oid
        FROM pg_catalog.pg_database WHERE datname OPERATOR(pg_catalog.=) pg_catalog.current_database()))
    ORDER BY setrole DESC, setdatabase DESC LIMIT 1),
  (SELECT setting FROM pg_catalog.pg_file_settings WHERE name OPERATOR(pg_catalog.=) 'search_path'
    ORDER BY seqno DESC LIMIT 1), '$user,public') AS setting),
visible AS (SELECT n.oid FROM path, pg_catalog.regexp_split_to_table(setting, ',') part, pg_catalog.pg_namespace n
  WHERE nspname OPERATOR(pg_catalog.=) pg_catalog.replace(pg_catalog.btrim(part, ' "'), '$user', :'role')
    AND pg_catalog.has_schema_privilege(:'role', n.oid, 'USAGE'))
SELECT pg_catalog.json_build_object('sessions', (SELECT pg_catalog.json_agg(a) FROM (
    SELECT pid, backend_start AS began, client_port AS port
    FROM pg_catalog.unnest(:'pids'::pg_catalog.int4[]) one, pg_catalog.pg_stat_get_activity(one)) a),
  'isvisible', pg_catalog.bool_or(relnamespace OPERATOR(pg_catalog.=) ANY (SELECT oid FROM visible)),
  'exists', pg_catalog.bool_or(true),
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
		who := fmt.Sprintf("role %q in database %q", journald.Clean(m.User), journald.Clean(m.Database))
		if suspect.Cause == pgcodes.ForeignTimeout {
			notes = append(notes, runner.Note{Subject: "errors", Text: advice.Format("%s had %s. If it has not set that "+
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
			if suspect.Cause == pgcodes.HiddenRelation && found.Exists {
				notes = append(notes, runner.Note{Subject: "errors", Text: advice.Format("%s had %s. The relation is outside "+
					"its search_path, and a SET does not last in PgBouncer's pool, so set search_path in the role's settings",
					who, suspect.Errors)})
			}
			continue
		}
		for _, victim := range found.Sessions {
			s.sessionStates = append(s.sessionStates, observed.SessionState{
				Code: fault.PoolSessionState, Object: journald.Clean(m.User) + "/" + m.State, Query: suspect.Statement,
				PID: victim.PID, IsOnSocket: victim.Port < 0, Start: victim.Began,
				What: "statements of " + who + " fail in PgBouncer's pool", Detail: "The role had " + suspect.Errors + ".",
				Harm:   fmt.Sprintf("some statements of role %q fail", journald.Clean(m.User)),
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
