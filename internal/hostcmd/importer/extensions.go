package importer

import (
	"context"
	"fmt"
	"slices"
)

const selectExtensions = "SELECT extname FROM pg_catalog.pg_extension"

func (s *session) readExtensionVersions(ctx context.Context) (facts, error) {
	return s.queryFacts(ctx, "SELECT extname AS name, extversion AS value FROM pg_catalog.pg_extension")
}

// prepareExtensions creates the extensions whose newer version has moved to pg_catalog, as pg_cron has.
func (l *link) prepareExtensions(ctx context.Context) error {
	extensions, err := l.source.queryList(ctx, selectExtensions)
	if err != nil {
		return err
	}
	extensions = slices.DeleteFunc(extensions, l.Excluded.HasExtension)
	statements, err := l.local.queryList(ctx, `SELECT pg_catalog.format('CREATE EXTENSION %I', e.name)
FROM pg_catalog.pg_available_extensions e JOIN pg_catalog.pg_available_extension_versions v
  ON v.name OPERATOR(pg_catalog.=) e.name AND version OPERATOR(pg_catalog.=) default_version
WHERE installed_version IS NULL AND requires IS NULL AND schema OPERATOR(pg_catalog.=) 'pg_catalog'
  AND e.name OPERATOR(pg_catalog.=) ANY (`+literals(extensions)+")")
	if err != nil {
		return err
	}
	hasStatistics, err := l.source.queryBool(ctx, `SELECT true FROM pg_catalog.pg_extension
  JOIN pg_catalog.pg_namespace n ON n.oid OPERATOR(pg_catalog.=) extnamespace
  WHERE extname OPERATOR(pg_catalog.=) 'pg_stat_statements' AND `+isUserSchema)
	if err != nil {
		return err
	}
	if hasStatistics && slices.Contains(extensions, "pg_stat_statements") {
		// pgrun's own is in another schema than the source's views expect. The dump creates it again.
		statements = append(statements, "DROP EXTENSION IF EXISTS pg_stat_statements")
	}
	for _, statement := range statements {
		switch err := l.local.exec(ctx, statement); {
		case findRejection(err) != nil: // the dump's own entry fails too, and is reported
		case err != nil:
			return err
		}
	}
	return nil
}

// matchExtensionTables drops from the work the tables that only the sending side's version of an extension has. It
// refuses if the import would lose rows by that.
func (l *link) matchExtensionTables(ctx context.Context) error {
	isMissing := func(t table) bool { return t.Extension != "" && l.received[t.Name].Name == "" }
	for _, t := range filter(l.unreplicated, isMissing) {
		hasRows, err := l.from.queryBool(ctx, "SELECT EXISTS (SELECT FROM "+quoteRelation(t.Name)+" "+t.Condition+")")
		if err != nil {
			return err
		}
		from, to, err := readBoth(ctx, l, (*session).readExtensionVersions)
		if err != nil {
			return err
		}
		what := fmt.Sprintf("%s %s keeps rows in %s of %s, but %s has no such table to copy them into", t.Extension,
			from[t.Extension], t.Name, l.database, l.to.name)
		switch {
		case !hasRows:
		case to[t.Extension] == "":
			l.refuse(what, "the extension "+t.Extension+" must exist on both sides")
		case l.name == Reverse:
			l.warn(what)
		default:
			l.refuse(what+" in version "+to[t.Extension], adviseOnExtension(t.Extension))
		}
	}
	l.unreplicated = slices.DeleteFunc(l.unreplicated, isMissing)
	return nil
}

func adviseOnExtension(name string) string {
	return "bring " + name + " to the new cluster's version on the source (ALTER EXTENSION ... UPDATE); or leave it out " +
		"with -e exclude_extensions=" + name + ", and set it up again after the switchover"
}
