package census

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/pgtext"
)

// The server itself lists its shared catalogs, their columns, their keys and what their OIDs refer to. The rules in
// this file only name exceptions, so that a catalog or column that nobody has thought of is compared.

// Catalog is the content of a shared catalog.
type Catalog struct {
	Key    []string `json:"key"`    // the columns that identify a row
	Secret []string `json:"secret"` // the columns that hold only a digest, which no message shows
	Rows   []Row    `json:"rows"`
}

// Row maps a column to its value, or to the elements of its array. An OID is replaced by a name, such as "role app".
type Row map[string][]string

// catalogLayout is the server's description of a shared catalog.
type catalogLayout struct {
	Name    string         `json:"name"`
	Columns []columnLayout `json:"columns"`
	Keys    [][]string     `json:"keys"` // the columns of each unique index
}

type columnLayout struct {
	Name       string `json:"name"`
	Type       string `json:"type"`       // as in pg_type, where an array begins with _
	References string `json:"references"` // the catalog in which an OID is looked up
}

// readLayouts is an expression that returns a catalogLayout for each shared catalog. It omits pg_shdepend, which only
// indexes the owners and privileges of other objects, and changes with every table that a client creates.
const readLayouts = `(SELECT pg_catalog.json_agg(pg_catalog.json_build_object('name', relname,
    'columns', ARRAY(SELECT pg_catalog.json_build_object('name', attname, 'type', typname, 'references', pktable)
      FROM pg_catalog.pg_attribute JOIN pg_catalog.pg_type t ON t.oid OPERATOR(pg_catalog.=) atttypid
      LEFT JOIN pg_catalog.pg_get_catalog_foreign_keys() ON fktable::pg_catalog.oid OPERATOR(pg_catalog.=) attrelid
        AND fkcols OPERATOR(pg_catalog.=) ARRAY[attname::pg_catalog.text COLLATE pg_catalog."default"]
      WHERE attrelid OPERATOR(pg_catalog.=) c.oid AND attnum OPERATOR(pg_catalog.>) 0 ORDER BY attnum),
    'keys', ARRAY(SELECT pg_catalog.json_agg(attname ORDER BY attnum) FROM pg_catalog.pg_index
      JOIN pg_catalog.pg_attribute ON attrelid OPERATOR(pg_catalog.=) indexrelid
      WHERE indrelid OPERATOR(pg_catalog.=) c.oid AND indisunique GROUP BY indexrelid ORDER BY indexrelid)))
  FROM pg_catalog.pg_class c
  WHERE relisshared AND relkind OPERATOR(pg_catalog.=) 'r' AND relname OPERATOR(pg_catalog.<>) 'pg_shdepend')`

// maskSetting is an expression for c, an entry of setconfig. The value of a custom setting may be a secret, so only its
// digest is read.
const maskSetting = `CASE WHEN pg_catalog.strpos(pg_catalog.split_part(c, '=', 1), '.') OPERATOR(pg_catalog.>) 0
    THEN pg_catalog.format('%s (digest %s)', pg_catalog.split_part(c, '=', 1), pg_catalog.left(pg_catalog.encode(
      pg_catalog.sha256(pg_catalog.textsend(c)), 'hex'), 4)) ELSE c END`

var secretName = regexp.MustCompile(`password|conninfo|secret`)

func (c columnLayout) isSecret() bool { return c.Type == "text" && secretName.MatchString(c.Name) }

// isVolatile reports whether the column changes without anyone's intent to change the object.
func (c columnLayout) isVolatile() bool {
	return c.Type == "xid" || c.Type == "pg_lsn" ||
		c.Name == "dathasloginevt" || // a hint that a login clears
		c.Name == "datcollversion" // procedures check the collations, and refresh this after a reindex
}

// storedName returns the column's name in the newest major version.
func (c columnLayout) storedName() string {
	if c.Name == "daticulocale" {
		return "datlocale"
	}
	return c.Name
}

// selectValue returns an expression that gives the same array for the same content in every major version, or "" if
// the column is not compared.
func (l catalogLayout) selectValue(c columnLayout) string {
	column := quote.Identifier(c.Name)
	switch {
	case c.isVolatile():
		return ""
	case c.isSecret():
		return "ARRAY[pg_catalog.left(pg_catalog.encode(pg_catalog.sha256(pg_catalog.textsend(" + column + ")), 'hex'), 16)]"
	case c.Type == "oid":
		return l.selectName(c)
	case c.Name == "setconfig":
		return "ARRAY(SELECT " + maskSetting + " FROM pg_catalog.unnest(setconfig) c)"
	case c.Name == "datacl": // a dump omits privileges that equal the default
		return "coalesce(datacl, pg_catalog.acldefault('d', datdba))"
	case c.Name == "spcacl":
		return "coalesce(spcacl, pg_catalog.acldefault('t', spcowner))"
	case c.Name == "subtwophasestate": // it is pending again after an upgrade, until the apply worker starts
		column = "subtwophasestate OPERATOR(pg_catalog.<>) 'd'"
	case c.Type == "timestamptz":
		column = "pg_catalog.to_json(" + column + " AT TIME ZONE 'UTC')"
	case strings.HasPrefix(c.Type, "_"):
		return column + "::pg_catalog.text[]"
	}
	return "ARRAY[pg_catalog.concat(" + column + ")]"
}

// selectName returns an expression for the kind and name of the object that an OID column refers to. It returns "" for
// a row's own OID, which an upgrade need not preserve, and for the class of another column, which that one includes.
func (l catalogLayout) selectName(c columnLayout) string {
	var class string
	partner := strings.Replace(c.Name, "obj", "class", 1) // objoid is looked up in the catalog classoid
	switch {
	case c.References == "pg_class":
		return ""
	case c.References != "":
		class = pgtext.QuoteLiteral(c.References) + "::pg_catalog.regclass"
	case partner != c.Name && slices.ContainsFunc(l.Columns, func(o columnLayout) bool { return o.Name == partner }):
		class = quote.Identifier(partner)
	default:
		return ""
	}
	return fmt.Sprintf(`ARRAY(SELECT pg_catalog.concat(type, ' ', pg_catalog.array_to_string(object_names, '.'))
  FROM pg_catalog.pg_identify_object_as_address(%s, %s, 0) WHERE object_names IS NOT NULL)`,
		class, quote.Identifier(c.Name))
}

// selectCatalog returns an expression for the catalog as a Catalog.
func (l catalogLayout) selectCatalog() string {
	var values, compared, secret []string
	for _, c := range l.Columns {
		value := l.selectValue(c)
		if value == "" {
			continue
		}
		values, compared = append(values, pgtext.QuoteLiteral(c.storedName()), value), append(compared, c.Name)
		if c.isSecret() {
			secret = append(secret, c.Name)
		}
	}
	rows := "pg_catalog." + quote.Identifier(l.Name)
	if l.Name == "pg_replication_origin" {
		// The origins of a subscription are named by its OID. They are compared as its position.
		rows += " WHERE NOT pg_catalog.starts_with(roname, 'pg_')"
	}
	return fmt.Sprintf(`pg_catalog.json_build_object('key', %s, 'secret', %s,
'rows', (SELECT pg_catalog.json_agg(pg_catalog.json_build_object(%s)) FROM %s))`,
		formatArray(l.chooseKey(compared)), formatArray(secret), strings.Join(values, ",\n  "), rows)
}

// chooseKey returns the compared columns of the first unique index that has any.
func (l catalogLayout) chooseKey(compared []string) []string {
	for _, key := range l.Keys {
		if key = intersect(key, compared); len(key) > 0 {
			return key
		}
	}
	return compared
}

func intersect(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(name string) bool { return !slices.Contains(b, name) })
}

func formatArray(names []string) string {
	return pgtext.QuoteLiteral("{"+strings.Join(names, ",")+"}") + "::pg_catalog.text[]"
}

// buildSharedQuery returns a script that reads all catalogs in one snapshot, as the field Shared of a Census.
func buildSharedQuery(layouts []catalogLayout) string {
	var catalogs []string
	for _, l := range layouts {
		catalogs = append(catalogs, pgtext.QuoteLiteral(l.Name), l.selectCatalog())
	}
	return pgtext.Raw + "SELECT pg_catalog.json_build_object('census', 'shared', 'shared', " +
		"pg_catalog.json_build_object(" + strings.Join(catalogs, ",\n") + "));\n"
}
