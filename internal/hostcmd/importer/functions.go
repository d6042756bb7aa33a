package importer

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules/quote"
)

// A dump restores the body of a function as text, which the new cluster reads only when it is called.

// function is a function or procedure of the user's.
type function struct {
	Name, Body string
	Call       string // the name without a schema, and the number of arguments
	// Validation checks the body as CREATE FUNCTION does, with the search path that it probably runs with.
	Validation string
}

const selectFunctions = `SELECT pg_catalog.format('%s.%I', pronamespace::pg_catalog.regnamespace, proname) AS name,
  prosrc AS body,
  pg_catalog.concat(proname, '/', pronargs) AS call,
  CASE WHEN lanname OPERATOR(pg_catalog.=) ANY ('{sql,plpgsql}') THEN pg_catalog.format(
    'SELECT pg_catalog.set_config(%L, %L, true); SELECT pg_catalog.%s(pg_catalog.to_regprocedure(%L))',
    'search_path',
    coalesce((SELECT pg_catalog.substr(c, 13) FROM pg_catalog.unnest(pg_catalog.array_cat(proconfig,
      (SELECT setconfig FROM pg_catalog.pg_db_role_setting
      WHERE setrole OPERATOR(pg_catalog.=) 0 AND setdatabase OPERATOR(pg_catalog.=) ` + thisDatabase + `))) c
      WHERE pg_catalog.starts_with(c, 'search_path=') LIMIT 1), 'public'),
    lanvalidator::pg_catalog.regproc, p.oid::pg_catalog.regprocedure) END AS validation
FROM pg_catalog.pg_proc p JOIN pg_catalog.pg_language l ON l.oid OPERATOR(pg_catalog.=) prolang
WHERE (prolang OPERATOR(pg_catalog.>) 13 OR prokind OPERATOR(pg_catalog.=) 'a')
  AND pronamespace ` + isImported + `
  AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend WHERE classid OPERATOR(pg_catalog.=) p.tableoid
    AND objid OPERATOR(pg_catalog.=) p.oid AND deptype OPERATOR(pg_catalog.=) 'e')`

// selectCatalogNames returns what PostgreSQL and its extensions provide. A column follows the name of its relation.
const selectCatalogNames = `WITH members AS (SELECT objid FROM pg_catalog.pg_depend JOIN pg_catalog.pg_extension e
  ON e.oid OPERATOR(pg_catalog.=) refobjid
  WHERE deptype OPERATOR(pg_catalog.=) 'e' AND extname OPERATOR(pg_catalog.<>) ALL ($excluded))
SELECT proname::pg_catalog.text FROM pg_catalog.pg_proc WHERE oid OPERATOR(pg_catalog.<) 16384
  OR oid OPERATOR(pg_catalog.=) ANY (TABLE members)
UNION SELECT pg_catalog.concat_ws(' ', relname, attname) FROM pg_catalog.pg_class c,
  LATERAL (SELECT NULL::pg_catalog.name AS attname
    UNION ALL SELECT attname FROM pg_catalog.pg_attribute WHERE attrelid OPERATOR(pg_catalog.=) c.oid
      AND attnum OPERATOR(pg_catalog.>) 0) a
  WHERE relkind OPERATOR(pg_catalog.=) ANY ('{r,v}') AND (c.oid OPERATOR(pg_catalog.<) 16384
    OR c.oid OPERATOR(pg_catalog.=) ANY (TABLE members))
UNION SELECT pg_catalog.lower(name) FROM pg_catalog.pg_settings WHERE pg_catalog.strpos(name,
  '.') OPERATOR(pg_catalog.=) 0`

// selectReservedWords returns the keywords that take the place of a column or a function of the user's.
const selectReservedWords = `SELECT word FROM pg_catalog.pg_get_keywords()
  WHERE catcode OPERATOR(pg_catalog.=) ANY ('{R,T}')
  OR catcode OPERATOR(pg_catalog.=) 'C' AND word OPERATOR(pg_catalog.=) ANY (SELECT proname
    FROM pg_catalog.pg_proc WHERE oid OPERATOR(pg_catalog.>=) 16384)`

const selectBuiltInCalls = `SELECT pg_catalog.concat(proname, '/', pronargs) FROM pg_catalog.pg_proc
  WHERE oid OPERATOR(pg_catalog.<) 16384 AND pronamespace OPERATOR(pg_catalog.=) 11`

// vocabulary is how the new cluster reads words otherwise than the source.
type vocabulary struct {
	gone     []string // each is one word, or those of a relation and its column
	reserved []string
	calls    []string // of the new built-in functions, which come first in every search path
	renamed  []string // roles
}

var (
	anyWord = regexp.MustCompile(`[\pL_][\pL\pN_$]*`)
	// notKeyword matches a name that is quoted or qualified, and a comment.
	notKeyword     = regexp.MustCompile(`"[^"\n]*"|\.\w+|--.*`)
	readsPositions = regexp.MustCompile(`(?i)\b` + strings.TrimPrefix(usesPositions, `\m`) +
		`|\bxmin *::|\bage *\([\w.]*xmin`)
)

// explain says why a body means something else in the new cluster, or returns "".
func (v vocabulary) explain(body string) string {
	lower := strings.ToLower(body)
	bare := anyWord.FindAllString(notKeyword.ReplaceAllString(lower, " "), -1)
	if words := intersect(v.reserved, bare); len(words) > 0 {
		return words[0] + " is now a keyword"
	}
	words := withoutDetails(anyWord.FindAllString(lower, -1))
	for _, name := range v.gone {
		if !slices.ContainsFunc(strings.Fields(name), func(word string) bool { _, has := words[word]; return !has }) {
			return strings.ReplaceAll(name, " ", ".") + " no longer exists"
		}
	}
	for _, name := range v.renamed {
		if strings.Contains(body, quote.StandardLiteral(name)) {
			return "the role " + name + " is renamed"
		}
	}
	return ""
}

func (l *link) readVocabulary(ctx context.Context) (v vocabulary, err error) {
	excluded, err := l.listExcludedExtensions(ctx)
	if err != nil {
		return v, err
	}
	read := func(query string) (there, here []string, err error) {
		return readBoth(ctx, l, func(s *session, ctx context.Context) ([]string, error) { return s.queryList(ctx, query) })
	}
	there, here, err := read(strings.Replace(selectCatalogNames, "$excluded", excluded, 1))
	if err != nil {
		return v, err
	}
	v.gone = slices.Sorted(slices.Values(subtract(there, here)))
	if there, here, err = read(selectReservedWords); err != nil {
		return v, err
	}
	v.reserved = subtract(here, there)
	if there, here, err = read(selectBuiltInCalls); err != nil {
		return v, err
	}
	v.calls = subtract(here, there)
	names, err := l.readRoleMap(ctx)
	v.renamed = facts(names.invert()).listValues()
	return v, err
}

// checkFunctions names the functions that the new cluster rejects or reads otherwise, and what else names a role.
func (l *link) checkFunctions(ctx context.Context) error {
	functions, err := queryQuoted[function](ctx, l.source, selectFunctions)
	if err != nil {
		return err
	}
	words, err := l.readVocabulary(ctx)
	if err != nil {
		return err
	}
	changed, counting := facts{}, facts{}
	for _, f := range functions {
		why, err := l.validate(ctx, f)
		if err != nil {
			return err
		}
		if why = cmp.Or(why, words.explain(f.Body)); why != "" {
			changed[f.Name] = why
		}
		if slices.Contains(words.calls, f.Call) {
			changed[f.Name] = "a new built-in function may be called in its place"
		}
		if readsPositions.MatchString(f.Body) {
			counting[f.Name] = ""
		}
	}
	l.requireAccepted("function",
		"functions of "+l.database+" fail in the new cluster, or may give other results", changed,
		advice.Say("change them on the source so that they work on both sides; a new keyword needs double quotes, and a "+
			"function with a built-in's name needs another, or its schema in each call"))
	l.requireAccepted("reads-xid",
		"functions of "+l.database+" read transaction IDs or WAL locations, which start again in the new "+
			"cluster", counting, advice.Say(adviceOnPositions))
	return l.checkRenamedRoles(ctx, words.renamed)
}

// validate returns the new cluster's error for a function, unless the source has the same one.
func (l *link) validate(ctx context.Context, f function) (string, error) {
	if l.progress.beat(); f.Validation == "" {
		return "", nil
	}
	const check = "SET LOCAL check_function_bodies TO on; SET LOCAL row_security TO on"
	err := l.local.exec(ctx, check, f.Validation)
	here := findRejection(err)
	if here == nil {
		return "", err
	}
	switch err := l.source.exec(ctx, check, f.Validation); {
	case hasState(err, here.Code):
		return "", nil
	case err != nil && findRejection(err) == nil:
		return "", err
	}
	return here.Message, nil
}

// checkRenamedRoles names what depends on the name of a role that the new cluster reserves.
func (l *link) checkRenamedRoles(ctx context.Context, renamed []string) error {
	found, err := l.source.queryFacts(ctx, `SELECT pg_catalog.concat('schema ', nspname) AS name,
  'it is not "$user" in the search_path of the renamed role' AS value
FROM pg_catalog.pg_namespace WHERE nspname OPERATOR(pg_catalog.<>) 'pgbouncer'
  AND nspname OPERATOR(pg_catalog.=) ANY (`+literals(renamed)+") AND "+isUserSchema+`
UNION ALL SELECT pg_catalog.format('policy %I.%I.%I', schemaname, tablename, policyname),
  pg_catalog.concat('it names the role ', who)
FROM pg_catalog.pg_policies, pg_catalog.unnest(`+literals(renamed)+`) who
WHERE pg_catalog.strpos(pg_catalog.concat(qual, with_check), pg_catalog.quote_literal(who)) OPERATOR(pg_catalog.>) 0
  AND pg_catalog.to_regnamespace(pg_catalog.quote_ident(schemaname)) `+isImported)
	l.requireAccepted("role-name",
		"objects of "+l.database+" depend on the name of a role that the new cluster renames", found,
		advice.Say("on the source, name such a schema in the role's search_path with ALTER ROLE ... SET search_path, and "+
			"let such "+
			"a policy accept both names"))
	return err
}
