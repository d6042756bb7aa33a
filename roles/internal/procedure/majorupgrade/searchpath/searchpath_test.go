package searchpath

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/internal/batch"
)

type oids = []batch.OID

func newCatalog(body string) *catalog {
	return &catalog{
		objects: []object{{Label: "the index i", Relation: 2, Table: 1, Path: []string{"public"}, Functions: oids{10}}},
		entries: []entry{
			{OID: 10, Kind: kindFunction, Name: "f", Schema: "public", Quoted: "public", Signature: "public.f()", Body: body},
			{OID: 11, Kind: kindFunction, Name: "inner_f", Schema: "public", Signature: "g()", Body: "SELECT unaccent($1)"},
			{OID: 12, Kind: kindFunction, Name: "unaccent", Schema: "Ext", Quoted: `"Ext"`},
			{OID: 13, Kind: kindFunction, Name: "max", Schema: "public", Quoted: "public"},
			{OID: 14, Kind: kindFunction, Name: "max", Schema: "pg_catalog"},
			{OID: 15, Kind: kindRelation, Name: "people", Schema: "public", Quoted: "public"},
			{OID: 16, Kind: kindType, Name: "Mood", Schema: "public", Quoted: "public"},
		},
	}
}

func TestNamesThatNeedASearchPath(t *testing.T) {
	for body, want := range map[string]string{
		"BEGIN IF $1 IS NULL THEN RETURN ''; END IF; RETURN lower(UnAccent ($1)); END": `TO public, "Ext", pg_temp`,
		"SELECT public.inner_f($1)":                     "g() names the function unaccent",
		"SELECT count(*) FROM people":                   "the relation people",
		"SELECT 1 FROM public.a JOIN people ON true":    "TO public, pg_temp",
		"INSERT INTO people (n) VALUES (1)":             "the relation people",
		`SELECT $1::"Mood"`:                             "the type Mood",
		"EXECUTE 'SELECT ''a'' FROM people' INTO n;":    "the relation people",
		"EXECUTE $q$SELECT 1 FROM people$q$ INTO n;":    "the relation people",
		`SELECT "Ext".unaccent($1) FROM public.people`:  "",
		"SELECT max(n), public.f()":                     "",
		"-- from people\n/* unaccent(x) */ SELECT 1":    "",
		"EXECUTE q; RAISE 'not from people';":           "",
		"RAISE $$it's not from people$$;":               "",
		"WITH people AS (SELECT 1) SELECT FROM people":  "",
		"SELECT a IS DISTINCT FROM people":              "",
		"SET search_path = public; SELECT FROM people;": "",
	} {
		defects := newCatalog(body).listDefects(nil)
		if got := fmt.Sprint(defects); !strings.Contains(got, want) || (want == "") != (len(defects) == 0) {
			t.Errorf("%s: %s, want %q", body, got, want)
		}
	}
}

func TestErrorsOfTheRehearsalAreBlamedOnFunctions(t *testing.T) {
	const cure = "ALTER FUNCTION public.f() SET search_path TO public, pg_temp"
	for subject, want := range map[string]string{
		"public.f()":  "[{[the index i the view v] missing " + cure + "}]",
		"the index i": "[{[the index i] missing " + cure + "}]",
		"1":           "[{[the index i] missing " + cure + "}]",
		"the view w":  "[{[the view w] missing }]",
	} {
		c := newCatalog("SELECT $1 % $2")
		c.objects = append(c.objects, object{Label: "the view v", Table: 3, Functions: oids{10}},
			object{Label: "the view w", Table: 4})
		if got := fmt.Sprint(c.listDefects(map[string]string{subject: "missing"})); got != want {
			t.Errorf("%s: %s, want %s", subject, got, want)
		}
	}
}
