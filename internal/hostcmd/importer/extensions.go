package importer

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/modules/quote"
)

const selectExtensions = "SELECT extname FROM pg_catalog.pg_extension"

// listUpdatedExtensions describes the extensions that have another version in the new cluster, by their names.
func (l *link) listUpdatedExtensions(ctx context.Context) (facts, error) {
	there, here, err := readBoth(ctx, l, func(s *session, ctx context.Context) (facts, error) {
		return s.queryFacts(ctx, "SELECT extname AS name, extversion AS value FROM pg_catalog.pg_extension")
	})
	updated := facts{}
	for name, version := range there {
		if here[name] != "" && here[name] != version {
			updated[name] = name + " " + version + " to " + here[name]
		}
	}
	return updated, err
}

// listExcludedExtensions returns an array of the source's extensions whose objects are not compared.
func (l *link) listExcludedExtensions(ctx context.Context) (string, error) {
	all, err := l.source.queryList(ctx, selectExtensions)
	return literals(append(filter(all, l.Excluded.HasExtension), "pg_cron")), err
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

// matchExtensionTables chooses which rows of the extensions' tables are copied, and drops the others from the work.
func (l *link) matchExtensionTables(ctx context.Context) error {
	var kept []table
	unreadable, missing := facts{}, facts{}
	for _, t := range l.unreplicated {
		var err error
		switch received, exists := l.received[t.Name]; {
		case t.Extension == "":
			kept = append(kept, t)
		case !t.IsReadable || t.HasPolicy || exists && (!received.IsReadable || received.HasPolicy):
			unreadable[t.Name] = t.Extension
		case !exists:
			var hasRows bool
			if hasRows, err = l.from.queryBool(ctx, "SELECT "+t.formatHasRows()); hasRows {
				missing[t.Name] = t.Extension + " " + t.Version
			}
		default:
			t, err = l.widenConditions(ctx, t, received)
			kept = append(kept, t)
		}
		if err != nil {
			return err
		}
	}
	l.unreplicated = kept
	l.requireReadable(unreadable)
	l.requireAccepted("extension-rows",
		"extensions of "+l.database+" keep rows in tables that they do not have on "+l.to.name+
			", so those rows would stay behind", missing, advice.Say("if a table was added to its extension, make it an "+
			"ordinary one "+
			"with ALTER EXTENSION ... DROP TABLE; otherwise bring the extension to the same version with ALTER EXTENSION "+
			"... UPDATE"))
	return nil
}

// isOfScript is a condition on a row. The transaction of an extension's script has also written these catalogs.
const isOfScript = `xmin::pg_catalog.text OPERATOR(pg_catalog.=) ANY (SELECT xmin::pg_catalog.text
  FROM pg_catalog.pg_extension
  UNION SELECT xmin::pg_catalog.text FROM pg_catalog.pg_depend WHERE deptype OPERATOR(pg_catalog.=) 'e')`

// widenConditions has the whole table copied, unless that would only replace the rows that one version of the
// extension has come with by those of another.
func (l *link) widenConditions(ctx context.Context, sent, received table) (_ table, err error) {
	isWhole := sent.Version == received.Version || (sent.Condition == noRows) != (received.Condition == noRows)
	if rows := "SELECT ctid::pg_catalog.text FROM ONLY " + quoteRelation(sent.Name); !isWhole && sent.Condition != "" {
		isWhole, err = l.from.queryBool(ctx,
			"SELECT EXISTS ("+rows+" WHERE NOT "+isOfScript+" EXCEPT "+rows+" "+sent.Condition+")")
	}
	if isWhole {
		sent.Condition, received.Condition = "", ""
		l.received[sent.Name] = received
	}
	return sent, err
}

// requireReadable takes the extensions of tables and sequences, by their names.
func (l *link) requireReadable(unreadable facts) {
	user := quote.Identifier(l.Source.User)
	l.requireAccepted("unreadable",
		user+" cannot read these tables and sequences of extensions in "+l.database+", so their data "+
			"would stay behind", unreadable, advice.Say("on the source: GRANT pg_read_all_data TO "+user+"; or grant it "+
			"SELECT on them, "+
			"and USAGE on their schemas"))
}

func adviseOnExtension(name string) string {
	return "bring " + name + " to the new cluster's version on the source (ALTER EXTENSION ... UPDATE); or leave it out " +
		"with -e exclude_extensions=" + name + ", and set it up again after the switchover"
}
