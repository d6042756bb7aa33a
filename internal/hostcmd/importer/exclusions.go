package importer

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/hostcmd/importer/dump"
)

// Exclusions are what the operator leaves out of an import. They are stored in etcd.
type Exclusions struct {
	Schemas    []string `json:"schemas,omitempty"`
	Extensions []string `json:"extensions,omitempty"`
	// Objects could not be restored in the rehearsal. What depends on them is left out too.
	Objects []Object `json:"objects,omitempty"`
}

// Object is an entry of a database's dump.
type Object struct {
	Database string `json:"database"`
	Name     string `json:"name"`
}

// IgnoreObjects is the value of -e ignore that leaves out what a rehearsal could not restore.
const IgnoreObjects = "objects"

// HasExtension reports whether an extension is left out, as a vendor's always is.
func (x Exclusions) HasExtension(name string) bool {
	return IsVendorExtension(name) || slices.Contains(x.Extensions, name)
}

// Conditions on pg_namespace. Each session has the excluded schemas in a setting, so that no query can forget them.
const (
	isNoSystemSchema = `nspname OPERATOR(pg_catalog.!~) '^(pg_|information_schema$|pgrun_(import|monitor|drill)$)'`
	isUserSchema     = isNoSystemSchema + ` AND nspname OPERATOR(pg_catalog.<>) ALL
    (coalesce(pg_catalog.current_setting('pgrun.excluded_schemas', true), '{}')::pg_catalog.name[])`
)

func (x Exclusions) formatSetting() string {
	return "SELECT pg_catalog.set_config('pgrun.excluded_schemas', " + literals(x.Schemas) + "::pg_catalog.text, false)"
}

// ownEntry matches the type and name of what the import has outside its schema.
var ownEntry = regexp.MustCompile(`^(PUBLICATION( TABLE)? pgrun_import(_back)?( |$)|TRIGGER .* pgrun_import$)`)

// removeFrom returns the entries that the import restores and compares.
func (x Exclusions) removeFrom(database string, all dump.Entries) dump.Entries {
	_, all = all.PartitionWithDependents(func(e dump.Entry) bool {
		return slices.Contains(x.Objects, Object{database, e.String()})
	})
	// What needs an excluded extension stays, so that the rehearsal names it.
	_, all = all.Partition(func(e dump.Entry) bool {
		if e.Type == "EXTENSION" && strings.HasSuffix(e.Definition, ` SCHEMA "pgrun_monitor";`) {
			x.Extensions = append(slices.Clip(x.Extensions), e.Name) // each cluster has its own
		}
		commented, isComment := strings.CutPrefix(e.String(), "COMMENT EXTENSION ")
		return e.Type == "EXTENSION" && x.HasExtension(e.Name) || isComment && x.HasExtension(strings.Trim(commented, `"`)) ||
			ownEntry.MatchString(e.Type+" "+e.Name)
	})
	return all
}

// checkExclusions refuses a name that no database has, since it is probably misspelled.
func (t *task) checkExclusions(ctx context.Context) error {
	schemas, extensions := t.Excluded.Schemas, t.Excluded.Extensions
	for _, l := range t.links {
		found, err := queryRow[Exclusions](ctx, l.source,
			"SELECT ARRAY(SELECT nspname FROM pg_catalog.pg_namespace) AS schemas, ARRAY("+selectExtensions+") AS extensions")
		if err != nil {
			return err
		}
		schemas, extensions = subtract(schemas, found.Schemas), subtract(extensions, found.Extensions)
		l.warnNamed("these schemas of "+l.database+" are left out", intersect(found.Schemas, t.Excluded.Schemas))
		l.warnNamed("these extensions of "+l.database+" are left out", filter(found.Extensions, t.Excluded.HasExtension))
		vendors := subtract(filter(found.Extensions, IsVendorExtension), t.Excluded.Extensions)
		filled, err := l.source.queryFacts(ctx, "SELECT c.oid::pg_catalog.regclass AS name, extname AS value FROM "+
			filledTables+" AND extname OPERATOR(pg_catalog.=) ANY ("+literals(vendors)+")")
		if err != nil {
			return err
		}
		l.requireAccepted("vendor-rows",
			"the vendor's extensions of "+l.database+" have rows, which would stay behind", filled,
			advice.Say("export those that you need"))
	}
	t.refuseNamed("", "no imported database has these schemas", schemas, advice.Say("correct -e exclude_schemas"))
	t.refuseNamed("", "no imported database has these extensions", extensions, advice.Say("correct -e exclude_extensions"))
	return nil
}
