package importer

import (
	"context"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/modules/quote"
)

// selectUnwritable returns the extension, if any, by the privileges that the session lacks to write a relation's data.
// Supabase's tables of users are copied as those of an extension are.
const selectUnwritable = `SELECT pg_catalog.format('%s ON %s', pg_catalog.string_agg(privilege, ', '),
    oid::pg_catalog.regclass) AS name, extname AS value
FROM (SELECT c.oid, relkind, CASE WHEN ` + isOfSupabaseAuth + ` THEN nspname ELSE extname END AS extname
  FROM ` + userRelations + ` AND relkind OPERATOR(pg_catalog.=) ANY ('{r,S}')) c,
  pg_catalog.unnest(CASE WHEN relkind OPERATOR(pg_catalog.=) 'S' THEN '{UPDATE}' WHEN extname IS NULL
    THEN '{INSERT,UPDATE,DELETE,TRUNCATE}' ELSE '{INSERT,DELETE}'::pg_catalog.text[] END) privilege
WHERE NOT pg_catalog.has_table_privilege(oid, privilege) GROUP BY oid, extname`

// selectOwnTimeouts returns the statements that reset what overrides the settings of planBlock for a subscription.
const selectOwnTimeouts = `SELECT pg_catalog.format('ALTER ROLE %I%s RESET %s;', session_user,
  CASE WHEN setdatabase OPERATOR(pg_catalog.<>) 0 THEN pg_catalog.format(' IN DATABASE %I',
    pg_catalog.current_database()) END, option_name)
FROM pg_catalog.pg_db_role_setting, pg_catalog.pg_options_to_table(setconfig)
WHERE pg_catalog.pg_get_userbyid(setrole) OPERATOR(pg_catalog.=) session_user
  AND option_name OPERATOR(pg_catalog.=) 'transaction_timeout' AND option_value OPERATOR(pg_catalog.<>) '0'
  AND setdatabase OPERATOR(pg_catalog.=) ANY (ARRAY[0, ` + thisDatabase + "])"

// tryStatement runs a statement in a transaction that is rolled back, and returns why it was rejected, or "".
func (s *session) tryStatement(ctx context.Context, statement string) (string, error) {
	err := s.exec(ctx, "BEGIN READ WRITE", statement, "ROLLBACK")
	if rejection := findRejection(err); rejection != nil {
		return rejection.Message, nil
	}
	return "", err
}

// checkRollbackRights tries on the source what a rollback does there.
func (l *link) checkRollbackRights(ctx context.Context) error {
	user := quote.Identifier(l.Source.User)
	const options = "(connect = false)"
	why, err := l.source.tryStatement(ctx, "CREATE SUBSCRIPTION "+Reverse+"_test CONNECTION 'password=none' PUBLICATION "+
		Reverse+" WITH "+options)
	if err != nil {
		return err
	}
	if why != "" {
		l.refuseSubscribing(why)
	}
	why, err = l.source.tryStatement(ctx, "SET LOCAL session_replication_role TO replica")
	if err != nil {
		return err
	}
	names := listNames(filter(l.unreplicated, func(t table) bool { return t.HasTriggers }))
	if why != "" && len(names) > 0 {
		l.warn("if rows change in " + joinNames(names) + " of " + l.database + ", a rollback must disable their " +
			"triggers; it then needs on the source: GRANT SET ON PARAMETER session_replication_role TO " + user)
	}
	resets, err := l.source.queryList(ctx, selectOwnTimeouts)
	if err != nil {
		return err
	}
	if len(resets) > 0 {
		l.refuseRollback("a timeout of "+user+" would end the source's subscription",
			"on the source: "+joinStatements(resets))
	}
	lacks, err := l.source.queryFacts(ctx, selectUnwritable)
	var ofUsers, ofExtensions []string
	for privileges, extension := range lacks {
		if grant := "GRANT " + privileges + " TO " + user + ";"; extension == "" {
			ofUsers = append(ofUsers, grant)
		} else if !l.Excluded.HasExtension(extension) {
			ofExtensions = append(ofExtensions, grant)
		}
	}
	if len(ofUsers) > 0 {
		l.refuseRollback(user+" cannot write all tables and sequences of "+l.database,
			"on the source: "+joinStatements(ofUsers))
	}
	if len(ofExtensions) > 0 {
		l.warn("if the data of extensions or of the service in " + l.database + " changes, a rollback needs on the source: " +
			joinStatements(ofExtensions))
	}
	return err
}

func joinStatements(statements []string) string {
	return strings.ReplaceAll(joinNames(statements), ";, ", "; ")
}

// refuseRollback only warns before the switchover, since the copy does not depend on it.
func (t *task) refuseRollback(why, fix string) {
	if t.IsHandover {
		t.refuseUnless(IgnoreRollback, "there is no rollback that keeps the new rows: "+why, advice.Say(fix))
	} else {
		t.warn("a rollback would not work yet, since " + why + "; " + fix)
	}
}

func (t *task) refuseSubscribing(why string) {
	t.refuseRollback("the source cannot subscribe ("+why+")", "let "+t.Source.User+" create subscriptions on the "+
		"source: grant it pg_create_subscription, or before version 16 the vendor's admin role or SUPERUSER")
}
