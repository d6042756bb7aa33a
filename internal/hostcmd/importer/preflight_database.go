package importer

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/importer/dump"
	"github.com/pgrun/pgrun/modules/quote"
)

// Database is a database of the source, with what it needs on the new hosts.
type Database struct {
	Name   string
	Bytes  int64
	Tables int
	// Content has the extensions, libraries and dictionaries, as a census does.
	Content     json.RawMessage
	Locales     []string // of the C library
	Tablespaces []string
	HasCron     bool
}

// isImported completes a condition on the OID of a schema.
const isImported = "OPERATOR(pg_catalog.=) ANY (SELECT oid FROM pg_catalog.pg_namespace WHERE " + isUserSchema + ")"

// selectNeeds leaves out the libraries of extensions, which have other names in other versions.
const selectNeeds = `SELECT datname AS name, pg_catalog.pg_database_size(d.oid) AS bytes,
  (SELECT pg_catalog.count(*) FROM pg_catalog.pg_class WHERE relkind OPERATOR(pg_catalog.=) ANY ('{r,p}')) AS tables,
    pg_catalog.json_build_object(
    'extensions', ARRAY(SELECT pg_catalog.json_build_object('name', extname) FROM pg_catalog.pg_extension),
    'libraries', ARRAY(SELECT DISTINCT probin FROM pg_catalog.pg_proc p WHERE oid OPERATOR(pg_catalog.>=) 16384
    AND probin IS NOT NULL AND pronamespace ` + isImported + `
      AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend WHERE classid OPERATOR(pg_catalog.=) p.tableoid
    AND objid OPERATOR(pg_catalog.=) p.oid AND deptype OPERATOR(pg_catalog.=) 'e')),
    'dictionaries', ARRAY(SELECT pg_catalog.json_build_object('name', dictname, 'template', tmplname, 'options',
    dictinitoption)
      FROM pg_catalog.pg_ts_dict w JOIN pg_catalog.pg_ts_template t ON t.oid OPERATOR(pg_catalog.=) dicttemplate
      WHERE w.oid OPERATOR(pg_catalog.>=) 16384 AND dictnamespace ` + isImported + `)) AS content,
  ARRAY(SELECT datcollate UNION SELECT datctype UNION SELECT collcollate FROM pg_catalog.pg_collation c
    WHERE collprovider OPERATOR(pg_catalog.=) 'c' AND (oid OPERATOR(pg_catalog.>=) 16384
    AND collnamespace OPERATOR(pg_catalog.<>) 11
      OR oid OPERATOR(pg_catalog.=) ANY (SELECT refobjid FROM pg_catalog.pg_depend
    WHERE refclassid OPERATOR(pg_catalog.=) c.tableoid))) AS locales,
  ARRAY(SELECT spcname FROM pg_catalog.pg_tablespace WHERE oid OPERATOR(pg_catalog.=) dattablespace
    OR oid OPERATOR(pg_catalog.=) ANY (SELECT reltablespace FROM pg_catalog.pg_class
      WHERE relnamespace ` + isImported + `)) AS tablespaces,
  (` + selectHasCron + `) AS hasCron
FROM pg_catalog.pg_database d WHERE datname OPERATOR(pg_catalog.=) pg_catalog.current_database()`

func (l *link) readNeeds(ctx context.Context) error {
	d, err := queryRow[Database](ctx, l.source, selectNeeds)
	d.HasCron = d.HasCron && !l.Excluded.HasExtension("pg_cron")
	l.reply.Databases = append(l.reply.Databases, d)
	return err
}

// unsupportedObjects are what a database has that an import cannot copy as it is.
type unsupportedObjects struct {
	Unreadable []string
	Invalid    []string // indexes
	Mappings   []string
	Leftovers  []string // the statements that remove another import
}

const selectUnsupported = `WITH relations AS (
  SELECT c.oid, relkind, relowner, relnamespace, extname FROM ` + userRelations + `
    AND relkind OPERATOR(pg_catalog.=) ANY ('{r,p,S,m}'))
SELECT ARRAY(SELECT oid::pg_catalog.regclass FROM relations WHERE extname IS NULL
    AND (pg_catalog.pg_has_role(relowner, 'USAGE') OR ` + isOfSupabaseAuth + `)
    AND NOT (pg_catalog.has_table_privilege(oid, 'SELECT') AND pg_catalog.has_schema_privilege(relnamespace,
    'USAGE'))) AS unreadable,
  ARRAY(SELECT indexrelid::pg_catalog.regclass FROM pg_catalog.pg_index JOIN relations r
    ON r.oid OPERATOR(pg_catalog.=) indrelid WHERE NOT indisvalid AND relkind OPERATOR(pg_catalog.<>) 'p') AS invalid,
  ARRAY(SELECT pg_catalog.concat(usename, ' at ', srvname) FROM pg_catalog.pg_user_mappings
    WHERE umoptions IS NULL AND NOT pg_catalog.current_setting('is_superuser')::pg_catalog.bool) AS mappings,
  ARRAY(SELECT pg_catalog.format('SELECT pg_drop_replication_slot(%L)', slot_name)
    FROM pg_catalog.pg_replication_slots
      WHERE database OPERATOR(pg_catalog.=) pg_catalog.current_database() AND pg_catalog.starts_with(slot_name,
    'pgrun_import')
    UNION ALL SELECT 'DROP PUBLICATION IF EXISTS pgrun_import; DROP SCHEMA pgrun_import CASCADE'
      WHERE (` + selectHasSchema + `)) AS leftovers`

// checkObjects names what the database has that cannot be copied.
func (l *link) checkObjects(ctx context.Context) error {
	l.progress.set(gauge.Reading{What: "check of " + l.database})
	extensions, err := l.source.queryList(ctx, selectExtensions)
	if err != nil {
		return err
	}
	found, err := queryRow[unsupportedObjects](ctx, l.source, selectUnsupported)
	if err != nil {
		return err
	}
	user, of := quote.Identifier(l.Source.User), " of "+l.database
	l.refuseNamed("", "extensions"+of+" keep their rows in ways that logical replication does not copy",
		intersect(extensions, []string{"timescaledb", "citus"}),
		advice.Say("move that database with the extension's own tools, and choose the others with -e databases"))
	lacksOwners, err := l.refuseOwners(ctx)
	if err != nil {
		return err
	}
	l.refuseNamed("", user+" cannot read these tables and sequences"+of, found.Unreadable,
		advice.Say("on the source, grant it SELECT on them and USAGE on their schemas, or pg_read_all_data"))
	l.refuseNamed("mappings", "user mappings"+of+" would lose their options, which "+user+" cannot read", found.Mappings,
		advice.Say("import as a superuser; or set them in the new cluster after the switchover, with ALTER USER MAPPING"))
	l.warnNamed("invalid indexes"+of+" are left out", found.Invalid)
	if len(found.Leftovers) > 0 {
		l.refuse("another import uses "+l.database+" on the source",
			advice.Say("end it with import-undo.yml on its cluster; if "+
				"that is gone, allow connections again (docs/import.md#the-switchover), drop any subscription "+Reverse+
				", and run in that database: "+strings.Join(found.Leftovers, "; ")))
	}
	cron, err := l.source.readCronAccess(ctx)
	if err != nil {
		return err
	}
	if cron.Exists && !cron.SeesAll && !l.Excluded.HasExtension("pg_cron") {
		l.refuseUnless("jobs", "pg_cron's jobs would be left out, since "+user+" cannot see all of cron.job",
			advice.Format("on the source, in %s: GRANT USAGE ON SCHEMA cron TO %s; ALTER ROLE %[2]s BYPASSRLS", l.database,
				user))
	}
	if err := l.refusePrepared(ctx, "1 min"); err != nil {
		return err
	}
	if err := l.sortTables(ctx); err != nil {
		return err
	}
	l.note(fmt.Sprintf("%s: tables to publish and copy: %d (%s)", l.database, len(l.replicated),
		gauge.Bytes.Format(sumBytes(l.replicated))))
	l.warnNamed("tables"+of+" get REPLICA IDENTITY FULL on the source, which locks each for a moment",
		listNames(filter(l.replicated, func(t table) bool {
			return !t.hasKey() && !t.canUseIndex() && t.Identity != identityFull
		})))
	l.warnNamed("tables"+of+" get a unique index as their replica identity on the source, which locks each for a "+
		"moment; do not drop those indexes until the import ends", listNames(filter(l.replicated, table.canUseIndex)))
	if lacksOwners || len(found.Unreadable) > 0 {
		return nil
	}
	return l.checkSourceSchema(ctx)
}

func (l *link) checkSourceSchema(ctx context.Context) error {
	schema, err := l.dumpSchema(ctx, l.source)
	if err != nil {
		l.refuse("the schema of "+l.database+" cannot be dumped: "+err.Error(), advice.Say("repair that on the source"))
		return nil
	}
	l.sourceSchema = &schema
	dumped := withoutDetails(lists.Map(schema.Objects, func(e dump.Entry) string { return e.Type + e.OID }))
	l.refuseNamed("", "tables of "+l.database+" are in a schema of PostgreSQL or of PgBouncer, which is not copied",
		listNames(filter(slices.Concat(l.replicated, l.unreplicated), func(t table) bool {
			_, isDumped := dumped["TABLE"+t.OID]
			return !isDumped && t.Extension == ""
		})), advice.Say("on the source, move them with ALTER TABLE ... SET SCHEMA"))
	triggers, _ := schema.Objects.Partition(func(e dump.Entry) bool { return e.Type == "EVENT TRIGGER" })
	if len(triggers) > 0 {
		l.note(l.database + ": these are copied with a superuser as their owner: " + joinNames(listObjects(triggers)))
	}
	return l.checkRollbackRights(ctx)
}

// selectUnpinned finds the functions that run for each applied row, and look names up then. A rehearsal sees only
// the branches that its rows take.
const selectUnpinned = `SELECT p.oid::pg_catalog.regprocedure FROM pg_catalog.pg_proc p
  JOIN pg_catalog.pg_depend ON refclassid OPERATOR(pg_catalog.=) p.tableoid AND refobjid OPERATOR(pg_catalog.=) p.oid
WHERE (classid OPERATOR(pg_catalog.=) ANY ('{pg_class,pg_constraint}'::pg_catalog.regclass[])
    OR objid OPERATOR(pg_catalog.=) ANY (SELECT d.oid FROM pg_catalog.pg_attrdef d JOIN pg_catalog.pg_attribute
      ON attrelid OPERATOR(pg_catalog.=) adrelid AND attnum OPERATOR(pg_catalog.=) adnum
      WHERE attgenerated OPERATOR(pg_catalog.<>) ''))
  AND pronamespace ` + isImported + `
  AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend WHERE classid OPERATOR(pg_catalog.=) p.tableoid
    AND objid OPERATOR(pg_catalog.=) p.oid AND deptype OPERATOR(pg_catalog.=) 'e')
  AND p.oid OPERATOR(pg_catalog.>=) 16384 AND prolang OPERATOR(pg_catalog.>) 13 AND proconfig IS NULL
  AND prosrc OPERATOR(pg_catalog.<>) ''`

// checkProperties looks at the database itself.
func (l *link) checkProperties(ctx context.Context) error {
	isBlocked, err := l.source.isBlocked(ctx)
	if err != nil {
		return err
	}
	if isBlocked {
		l.refuse("an import has blocked connections to "+l.database+" on the source, so it is stale",
			advice.Say("import from the server that took over"))
	}
	publications, err := l.source.queryList(ctx, "SELECT pubname FROM pg_catalog.pg_publication WHERE puballtables")
	if err != nil {
		return err
	}
	l.refuseNamed("publications", "publications FOR ALL TABLES of "+l.database+" would send pgrun's tables too, which "+
		"stops a subscriber that lacks them", publications, advice.Say("create them on each subscriber, and confirm that "+
		"with "+
		"-e ignore=publications: "+strings.ReplaceAll(createTables, "\n", " ")))
	functions, err := l.source.queryList(ctx, selectUnpinned)
	if err != nil {
		return err
	}
	l.warnNamed("indexes, constraints or generated columns of "+l.database+" use functions that a subscription runs "+
		"with an empty search_path; if one has unqualified names, it needs ALTER FUNCTION ... SET search_path",
		functions)
	if l.database != "postgres" {
		return nil
	}
	there, here, err := readBoth(ctx, l, func(s *session, ctx context.Context) (string, error) {
		return s.queryValue(ctx, `SELECT pg_catalog.concat_ws(' ', pg_catalog.pg_encoding_to_char(encoding), datcollate)
  FROM pg_catalog.pg_database WHERE datname OPERATOR(pg_catalog.=) 'postgres'`)
	})
	if err == nil && normalizeLocale(there) != normalizeLocale(here) {
		l.requireAccepted("locale",
			"this database keeps the new cluster's encoding and locale, so it may sort text otherwise",
			facts{"postgres": here + ", not " + there}, advice.Say("build the new cluster with the source's encoding and "+
				"locale"))
	}
	return err
}
