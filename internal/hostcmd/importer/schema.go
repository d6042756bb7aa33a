package importer

import (
	"context"
	"errors"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/importer/dump"
	"github.com/pgrun/pgrun/modules/quote"
)

// selectContent lists some of what users have put into a database. Extensions do not count.
const selectContent = "SELECT name FROM (" + selectOwnedContent + ") c LIMIT 5"

const selectOwnedContent = `WITH objects AS (
  SELECT tableoid AS class, oid, relnamespace AS namespace, relowner AS owner FROM pg_catalog.pg_class
    WHERE relkind OPERATOR(pg_catalog.=) ANY ('{r,p,m,v,f}')
  UNION ALL SELECT tableoid, oid, pronamespace, proowner FROM pg_catalog.pg_proc
    WHERE oid OPERATOR(pg_catalog.>=) 16384)
SELECT pg_catalog.pg_describe_object(class, o.oid, 0) AS name, owner FROM objects o JOIN pg_catalog.pg_namespace n
    ON n.oid OPERATOR(pg_catalog.=) namespace
WHERE ` + isNoSystemSchema + ` AND nspname OPERATOR(pg_catalog.<>) 'pgbouncer'
  AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend WHERE classid OPERATOR(pg_catalog.=) class
    AND objid OPERATOR(pg_catalog.=) o.oid AND deptype OPERATOR(pg_catalog.=) ANY ('{e,i}'))
UNION ALL SELECT pg_catalog.concat('large object ', oid), lomowner FROM pg_catalog.pg_largeobject_metadata`

// isSchemaCopied reports whether this import has restored the schema.
func (l *link) isSchemaCopied(ctx context.Context) (bool, error) {
	if exists, err := l.isReachable(ctx, l.local); !exists {
		return false, err
	}
	known, err := l.local.readFacts(ctx, factSchema)
	return known["import"] == l.ID, err
}

// copySchema replaces the new cluster's database by a blocked one with the source's schema, unless that is done.
func (l *link) copySchema(ctx context.Context) error {
	isCopied, err := l.isSchemaCopied(ctx)
	if err != nil {
		return err
	}
	if isCopied {
		return nil
	}
	l.progress.set(gauge.Reading{What: "schema of " + l.database})
	schema, err := l.dumpSchema(ctx, l.source)
	if err != nil {
		return err
	}
	if err := l.createDatabase(ctx, schema.Database); err != nil {
		return err
	}
	r, deferred, err := l.restoreBeforeRows(ctx, schema.Objects)
	if err != nil {
		return err
	}
	if r.reportFailures(); len(r.failures) > 0 {
		return nil
	}
	if len(deferred) > 0 {
		if err := l.local.exec(ctx, formatDeferred(deferredEntries)); err != nil {
			return err
		}
	}
	if err := l.recordBaseline(ctx, r.all, isAnyEntry); err != nil {
		return err
	}
	return l.local.exec(ctx, factSchema.formatStore(facts{"import": l.ID, formatFact: formatCurrent}))
}

// createDatabase leaves an empty, blocked database with the source's owner and settings.
func (l *link) createDatabase(ctx context.Context, entries dump.Entries) error {
	admin := l.describeLocal("postgres")
	defer admin.close(ctx)
	if err := l.replaceDatabase(ctx, admin, entries); err != nil {
		return err
	}
	err := l.local.exec(ctx, createSchema, factBaseline.formatDelete(), factDeferred.formatDelete(),
		factSchema.formatDelete(), factMismatch.formatDelete(), // the database postgres keeps those of an earlier import
		factFence.formatDelete(), factUnfenced.formatDelete(), factRefreshed.formatDelete(),
		"SELECT pg_catalog.pg_import_system_collations('pg_catalog')")
	if err != nil {
		return err
	}
	if err := l.local.blockConnections(ctx); err != nil {
		return err
	}
	defer l.local.close(ctx) // the next session has the database's settings
	return l.copyAccess(ctx)
}

func (t *task) renameRoles(ctx context.Context, entries dump.Entries) (dump.Entries, error) {
	renames, err := t.readRoleMap(ctx)
	return entries.RenameRoles(dump.Renames(renames)), err
}

// restoreBeforeRows restores all that must exist before the rows arrive, and returns the rest.
func (l *link) restoreBeforeRows(ctx context.Context, entries dump.Entries) (*restorer, dump.Entries, error) {
	tables, err := l.source.listTables(ctx)
	if err != nil {
		return nil, nil, err
	}
	identities := lists.FlatMap(tables, func(t table) []string { return t.Index.OIDs })
	entries, err = l.renameRoles(ctx, entries)
	if err != nil {
		return nil, nil, err
	}
	r, err := l.newRestorer(ctx, entries)
	if err != nil {
		return nil, nil, err
	}
	if err := l.prepareExtensions(ctx); err != nil {
		return nil, nil, err
	}
	if entries, err = l.keepColumnOrder(ctx, entries); err != nil {
		return nil, nil, err
	}
	before, after := entries.SplitAtRows(identities)
	return r, after, r.restoreWithBuiltIns(ctx, before)
}

// restoreWithBuiltIns changes the built-in objects right after the extensions, since a table may depend on that.
func (r *restorer) restoreWithBuiltIns(ctx context.Context, entries dump.Entries) error {
	end := 0
	for i, e := range entries {
		if e.Type == "EXTENSION" {
			end = i + 1
		}
	}
	if err := r.restoreAll(ctx, entries[:end]); err != nil {
		return err
	}
	if _, err := r.applyBuiltIns(ctx); err != nil {
		return err
	}
	return r.restoreAll(ctx, entries[end:])
}

// mayDelete reports whether a database of the new cluster can have nothing that a client has written.
func mayDelete(content []string, isBlocked bool) bool { return len(content) == 0 || isBlocked }

// selectClearing returns the statements that empty the database postgres, which cannot be dropped.
const selectClearing = `SELECT pg_catalog.format('DROP SCHEMA IF EXISTS %I CASCADE', nspname) AS statement
  FROM pg_catalog.pg_namespace WHERE ` + isNoSystemSchema + `
    AND nspname OPERATOR(pg_catalog.<>) ALL ('{pgbouncer,cron}')
UNION ALL SELECT pg_catalog.format('DROP PUBLICATION %I', pubname) FROM pg_catalog.pg_publication
UNION ALL VALUES ('CREATE SCHEMA public AUTHORIZATION pg_database_owner; GRANT USAGE ON SCHEMA public TO PUBLIC')`

func (l *link) replaceDatabase(ctx context.Context, admin *session, entries dump.Entries) error {
	exists, err := l.isReachable(ctx, l.local)
	if err != nil {
		return err
	}
	if exists {
		content, err := l.local.queryList(ctx, selectContent)
		if err != nil {
			return err
		}
		isBlocked, err := l.local.isBlocked(ctx)
		if err != nil {
			return err
		}
		if !mayDelete(content, isBlocked) {
			return errors.New("it is no longer empty in the new cluster: " + joinNames(content))
		}
	}
	if l.database == "postgres" {
		statements, err := l.local.queryList(ctx, selectClearing)
		if err != nil {
			return err
		}
		return l.local.exec(ctx, statements...)
	}
	l.local.close(ctx)
	if err := admin.exec(ctx, "DROP DATABASE IF EXISTS "+quote.Identifier(l.database)+" WITH (FORCE)"); err != nil {
		return err
	}
	for _, e := range entries {
		if err := admin.exec(ctx, e.Definition); err != nil {
			return err
		}
	}
	return nil
}
