package serverlimits

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/status/pgcodes"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/psql"
	"github.com/pgrun/pgrun/roles/internal/status/logfaults"
	"github.com/pgrun/pgrun/roles/internal/status/sessions"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// maxSuspects limits the queries for each cause.
const maxSuspects = 3

// ExamineSuspects queries the server for the causes of logged errors. A cause that is still there takes the place of
// its errors' fault, however long they have paused. known has the faults that were found without the log.
func ExamineSuspects(ctx context.Context, server *sessions.Server, logged *logfaults.Report, known []runner.Finding) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	examined := map[pgcodes.Cause]int{}
	for _, s := range logged.Suspects {
		if slices.Contains(server.Barred, s.Database) || !server.IsPrimary && s.State != tooManyConnections {
			continue
		}
		if examined[s.Cause]++; examined[s.Cause] > maxSuspects {
			continue
		}
		x := examination{
			report:  report{Observer: server.Observer, section: runner.Section[*postgres.Role](server.View)},
			suspect: s, logged: logged, isPrimary: server.IsPrimary,
		}
		x.queryCause(ctx)
		for _, f := range x.findings {
			logged.Withdraw(s)
			if !slices.ContainsFunc(slices.Concat(known, logged.Findings), func(other runner.Finding) bool {
				return other.Code == f.Code && other.Object == f.Object
			}) {
				detail := strings.TrimSpace("The " + nameRole(s.Role) + " had " + s.Errors + ". " + f.Why.String())
				logged.Findings = append(logged.Findings, f.Explain("%s", detail))
			}
		}
	}
}

// examination is the search for one suspect's cause. If a query fails, the log alone decides: the role or the database
// may be gone.
type examination struct {
	report
	suspect   logfaults.Suspect
	logged    *logfaults.Report
	isPrimary bool
}

func (x *examination) queryCause(ctx context.Context) {
	switch x.suspect.Cause {
	case pgcodes.SpentSequence, pgcodes.NarrowColumn:
		x.examineSequence(ctx)
	case pgcodes.DeniedLogin:
		x.examineLogin(ctx)
	case pgcodes.ReadOnlyDefault:
		x.examineReadOnly(ctx)
	case pgcodes.NoReplicaIdentity:
		x.examineIdentity(ctx)
	case pgcodes.NoCause:
	}
}

func (x *examination) bindSuspect() map[string]string {
	return map[string]string{"role": x.suspect.Role, "database": x.suspect.Database, "relation": x.suspect.Relation}
}

// readSpentSequence reads the sequences of a name, or else those that can outgrow their columns.
const readSpentSequence = `SET lock_timeout TO '200ms';
WITH suspect AS (SELECT seqrelid, seqmin, seqincrement, attrelid, attname,
    pg_catalog.int8smaller(seqmax, coalesce(highest, seqmax)) AS highest
  FROM ` + sequencesWithColumns + `
  WHERE NOT seqcycle AND relpersistence OPERATOR(pg_catalog.<>) 't' AND (relname OPERATOR(pg_catalog.=) :'relation'
    OR :'relation' OPERATOR(pg_catalog.=) '' AND highest OPERATOR(pg_catalog.<) seqmax)
  ORDER BY pg_catalog.pg_stat_get_blocks_fetched(seqrelid) DESC LIMIT 200)
SELECT coalesce((SELECT pg_catalog.to_json(s) FROM (SELECT seqrelid::pg_catalog.regclass AS name,
    attrelid::pg_catalog.regclass AS table, pg_catalog.quote_ident(attname) AS column,
    seqincrement OPERATOR(pg_catalog.<) 0 AS isdescending,
    (upcoming OPERATOR(pg_catalog.>) highest OR upcoming OPERATOR(pg_catalog.<) seqmin)::pg_catalog.int4 AS used
  FROM suspect, LATERAL (SELECT pg_catalog.pg_sequence_last_value(seqrelid)::pg_catalog.numeric
    OPERATOR(pg_catalog.+) seqincrement AS upcoming) n ORDER BY used DESC NULLS LAST LIMIT 1) s), '{}');
`

func (x *examination) examineSequence(ctx context.Context) {
	found, _ := query[sequence](ctx, x.Observer, x.suspect.Database, readSpentSequence, x.bindSuspect())
	if found.Name != "" { // whether it is spent or has been repaired
		x.logged.Withdraw(x.suspect)
	}
	x.checkSequence(x.suspect.Database, found)
}

// unidentifiedTable publishes updates or deletes without a replica identity. Its name is quoted for SQL.
type unidentifiedTable struct{ Name string }

const readUnidentifiedTable = `SELECT pg_catalog.json_build_object('name', (SELECT c.oid::pg_catalog.regclass
  FROM pg_catalog.pg_publication p, pg_catalog.pg_get_publication_tables(pubname::pg_catalog.text) t,
    pg_catalog.pg_class c
  WHERE (pubupdate OR pubdelete) AND relname OPERATOR(pg_catalog.=) :'relation' AND c.oid OPERATOR(pg_catalog.=) t.relid
  AND relreplident OPERATOR(pg_catalog.<>) 'f' AND NOT EXISTS (SELECT FROM pg_catalog.pg_index
    WHERE indrelid OPERATOR(pg_catalog.=) c.oid
    AND (indisreplident OR indisprimary AND relreplident OPERATOR(pg_catalog.=) 'd')) LIMIT 1));
`

func (x *examination) examineIdentity(ctx context.Context) {
	table, _ := query[unidentifiedTable](ctx, x.Observer, x.suspect.Database, readUnidentifiedTable, x.bindSuspect())
	if table.Name == "" {
		return
	}
	name := journald.Clean(table.Name + " in " + x.suspect.Database)
	f := runner.Finding{
		Code: fault.SessionErrors, Object: name, Hinders: runner.Writes, Harm: "updates of the table " + name + " fail",
	}
	alter := psql.RunIn(x.Host, x.suspect.Database, "SET lock_timeout TO '2s'",
		quote.Shown("ALTER TABLE "+table.Name+" REPLICA IDENTITY FULL"))
	x.addFault(f, "the table "+name+" is published, but has no replica identity", "",
		advice.Say("to identify its rows by all columns, ").Add(alter).
			Say("; or give it a primary key, or remove it from the publication"))
}
