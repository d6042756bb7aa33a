package importer

import (
	"context"
	"strings"

	"github.com/pgrun/pgrun/advice"
)

// A dump has nothing of what a superuser has changed in the objects of PostgreSQL or of an extension, apart from some
// privileges. Yet an IMMUTABLE unaccent, other stop words, or a foreign key's disabled triggers decide what queries do.

// builtIn is a property of such an object.
type builtIn struct {
	Name string
	// Statement sets the property. It is only a comment if pgrun must not copy it.
	Statement string
	// IsChanged is set if the catalog row is newer than initdb or the extension, which tells a change from a difference
	// between two versions.
	IsChanged bool
	IsAdded   bool // somebody has created it in pg_catalog, or added it to an extension
}

// selectBuiltIns relies on initdb using fewer than 1000 transactions, and on creating template0 last. After
// pg_upgrade, all members of an extension look added, so only relations count if its version changes.
const selectBuiltIns = `WITH members AS (SELECT objid, e.xmin::pg_catalog.text::pg_catalog.int8 AS created
  FROM pg_catalog.pg_depend JOIN pg_catalog.pg_extension e ON e.oid OPERATOR(pg_catalog.=) refobjid
  WHERE deptype OPERATOR(pg_catalog.=) 'e'),
acls AS (SELECT tableoid, oid, xmin, relacl AS acl, relowner AS owner, oid::pg_catalog.regclass::pg_catalog.text AS name
    FROM pg_catalog.pg_class WHERE relnamespace OPERATOR(pg_catalog.=) pg_catalog.to_regnamespace('information_schema')
  UNION ALL SELECT tableoid, oid, xmin, nspacl, nspowner, 'SCHEMA information_schema' FROM pg_catalog.pg_namespace
    WHERE nspname OPERATOR(pg_catalog.=) 'information_schema'
  UNION ALL SELECT tableoid, oid, xmin, coalesce(lanacl, pg_catalog.acldefault('l', lanowner)), lanowner,
    pg_catalog.format('LANGUAGE %I', lanname)
    FROM pg_catalog.pg_language WHERE lanname OPERATOR(pg_catalog.=) 'sql'
  UNION ALL SELECT tableoid, oid, xmin, coalesce(typacl, pg_catalog.acldefault('T', typowner)), typowner,
    pg_catalog.format('TYPE %s.%I', typnamespace::pg_catalog.regnamespace, typname) FROM pg_catalog.pg_type
    WHERE oid OPERATOR(pg_catalog.<) 16384 AND typarray OPERATOR(pg_catalog.<>) 0
      AND typrelid OPERATOR(pg_catalog.=) 0),
properties(class, id, written, namespace, part, statement) AS (
  SELECT tableoid, oid, xmin, pronamespace, '', pg_catalog.format('ALTER FUNCTION %s %s %s %s -- %s',
    oid::pg_catalog.regprocedure, ('{IMMUTABLE,STABLE,VOLATILE}'::pg_catalog.text[])[pg_catalog.strpos('isv',
      provolatile::pg_catalog.text)], CASE WHEN proleakproof THEN 'LEAKPROOF' END,
    (SELECT pg_catalog.format('; SELECT set_config(%L, %L, true); ALTER FUNCTION %s SET %1$s FROM CURRENT',
        'search_path', pg_catalog.substr(c, 13), oid::pg_catalog.regprocedure) FROM pg_catalog.unnest(proconfig) c
      WHERE pg_catalog.starts_with(c, 'search_path=')), prosecdef)
    FROM pg_catalog.pg_proc WHERE prokind OPERATOR(pg_catalog.=) 'f'
  UNION ALL SELECT tableoid, oid, xmin, 0, '', pg_catalog.concat('-- ', castcontext) FROM pg_catalog.pg_cast
  UNION ALL SELECT tableoid, oid, xmin, dictnamespace, '', pg_catalog.format('ALTER TEXT SEARCH DICTIONARY %s (%s)',
    oid::pg_catalog.regdictionary, pg_catalog.concat_ws(', ', 'stopwords', dictinitoption)) FROM pg_catalog.pg_ts_dict
  UNION ALL SELECT c.tableoid, c.oid, NULL, cfgnamespace, pg_catalog.concat(' for ', alias),
    pg_catalog.format('ALTER TEXT SEARCH CONFIGURATION %s %s', c.oid::pg_catalog.regconfig, (SELECT pg_catalog.format(
      CASE WHEN pg_catalog.bool_or(true) THEN 'ALTER MAPPING FOR %I WITH %s' ELSE 'DROP MAPPING FOR %I' END, alias,
      pg_catalog.string_agg(mapdict::pg_catalog.regdictionary::pg_catalog.text, ', ' ORDER BY mapseqno))
      FROM pg_catalog.pg_ts_config_map WHERE mapcfg OPERATOR(pg_catalog.=) c.oid
        AND maptokentype OPERATOR(pg_catalog.=) tokid))
    FROM pg_catalog.pg_ts_config c, pg_catalog.ts_token_type(cfgparser)
  UNION ALL SELECT 'pg_class'::pg_catalog.regclass, tgrelid, NULL, 11,
    pg_catalog.format(' (trigger %s to %s)', tgfoid::pg_catalog.regproc, tgconstrrelid::pg_catalog.regclass),
    CASE WHEN pg_catalog.min(tgenabled::pg_catalog.text) OPERATOR(pg_catalog.=)
      pg_catalog.max(tgenabled::pg_catalog.text)
    THEN pg_catalog.format('DO %L', pg_catalog.format(
      'DECLARE t name; BEGIN FOR t IN SELECT tgname FROM pg_trigger WHERE tgisinternal AND tgrelid = %1$L::regclass '
      'AND tgfoid = %2$L::regproc AND tgconstrrelid = %3$L::regclass LOOP '
      'EXECUTE format(%4$L, %1$L, t); END LOOP; END', tgrelid::pg_catalog.regclass, tgfoid::pg_catalog.regproc,
      tgconstrrelid::pg_catalog.regclass,
      pg_catalog.concat('ALTER TABLE ONLY %s ', CASE WHEN
        pg_catalog.min(tgenabled::pg_catalog.text) OPERATOR(pg_catalog.=) 'D' THEN 'DISABLE' ELSE 'ENABLE' END,
      ' TRIGGER %I')))
      ELSE '-- some are disabled' END
    FROM pg_catalog.pg_trigger WHERE tgisinternal AND tgconstraint OPERATOR(pg_catalog.<>) 0 GROUP BY tgrelid,
      tgfoid, tgconstrrelid
  UNION ALL SELECT classid, objid, d.xmin, 0, pg_catalog.concat(' of the extension ', extname), '-- a member'
    FROM pg_catalog.pg_depend d JOIN pg_catalog.pg_extension e ON e.oid OPERATOR(pg_catalog.=) refobjid
      WHERE deptype OPERATOR(pg_catalog.=) 'e'
      AND extname OPERATOR(pg_catalog.<>) ALL ($excluded)
      AND classid OPERATOR(pg_catalog.<>) 'pg_type'::pg_catalog.regclass
      AND (classid OPERATOR(pg_catalog.=) 'pg_class'::pg_catalog.regclass
      OR extname OPERATOR(pg_catalog.<>) ALL ($updated))
  UNION ALL SELECT tableoid, oid, xmin, 0, ' (privileges)', pg_catalog.format('REVOKE ALL ON %s FROM PUBLIC%s', name,
    (SELECT pg_catalog.string_agg(DISTINCT pg_catalog.format('; GRANT %s ON %s TO %s', privilege_type, name,
      CASE WHEN grantee OPERATOR(pg_catalog.=) 0 THEN 'PUBLIC' ELSE grantee::pg_catalog.regrole::pg_catalog.text END),
      '') FROM pg_catalog.aclexplode(acl) WHERE grantee OPERATOR(pg_catalog.<>) owner)) FROM acls)
SELECT pg_catalog.concat(o.type, ' ', o.identity, part) AS name, statement,
  id OPERATOR(pg_catalog.>=) 16384 AND written IS NOT NULL AND objid IS NULL
    OR statement OPERATOR(pg_catalog.=) '-- a member' AS isAdded,
  written IS NULL OR written::pg_catalog.text::pg_catalog.int8 OPERATOR(pg_catalog.>) coalesce(created,
    (SELECT pg_catalog.int8smaller(1000, xmin::pg_catalog.text::pg_catalog.int8) FROM pg_catalog.pg_database
      WHERE datname OPERATOR(pg_catalog.=) 'template0')) AS isChanged
FROM properties LEFT JOIN members ON objid OPERATOR(pg_catalog.=) id, pg_catalog.pg_identify_object(class, id, 0) o
WHERE id OPERATOR(pg_catalog.<) 16384 OR objid IS NOT NULL OR namespace OPERATOR(pg_catalog.=) 11`

// findChangedBuiltIns returns the source's changes that the new cluster lacks.
func (l *link) findChangedBuiltIns(ctx context.Context) (changed []builtIn, err error) {
	excluded, err := l.listExcludedExtensions(ctx)
	if err != nil {
		return nil, err
	}
	updated, err := l.listUpdatedExtensions(ctx)
	if err != nil {
		return nil, err
	}
	query := strings.NewReplacer("$excluded", excluded, "$updated", literals(updated.listNames())).Replace(selectBuiltIns)
	there, here, err := readBoth(ctx, l, func(s *session, ctx context.Context) ([]builtIn, error) {
		return queryRows[builtIn](ctx, s, query)
	})
	present := facts{}
	for _, b := range here {
		present[normalizeNames(b.Name)] = normalizeNames(b.Statement)
	}
	for _, b := range there {
		statement, exists := present[normalizeNames(b.Name)]
		if b.IsChanged && (exists || b.IsAdded) && statement != normalizeNames(b.Statement) {
			changed = append(changed, b)
		}
	}
	return changed, err
}

// applyBuiltIns repeats the source's changes as far as it can, and returns the names of all.
func (l *link) applyBuiltIns(ctx context.Context) (names []string, err error) {
	changed, err := l.findChangedBuiltIns(ctx)
	if err != nil {
		return nil, err
	}
	for _, b := range changed {
		switch err := l.local.exec(ctx, b.Statement); {
		case findRejection(err) != nil: // the next comparison finds it again
		case err != nil:
			return nil, err
		}
		names = append(names, b.Name)
	}
	return names, nil
}

// copyBuiltIns also refuses the changes that it cannot repeat.
func (l *link) copyBuiltIns(ctx context.Context) error {
	tried, err := l.applyBuiltIns(ctx)
	if len(tried) == 0 {
		return err
	}
	left, err := l.findChangedBuiltIns(ctx)
	names := facts{}
	for _, b := range left {
		name, _, _ := strings.Cut(b.Name, " for ")
		names[name] = ""
	}
	l.requireAccepted("built-in",
		"somebody has changed or added these objects of PostgreSQL or its extensions in "+l.database+
			", which pgrun cannot copy", names, advice.Say("make an object of an extension an ordinary one, with ALTER "+
			"EXTENSION ... DROP "+
			"on the source; repeat another change on the new leader after the copy"))
	return err
}
