package majorupgrade

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
)

func TestUpgradeLogLosesItsPasswords(t *testing.T) {
	const log = `ALTER ROLE "a" PASSWORD 'SCRAM-SHA-256$hush'; OPTIONS ("password" 'it''s hush');
CREATE SUBSCRIPTION s CONNECTION 'password=hush'; ERROR: password must not equal user name`
	if got := passwordLiteral.ReplaceAllString(log, "$1'***'"); strings.Contains(got, "hush") ||
		!strings.HasSuffix(got, "ERROR: password must not equal user name") {
		t.Error(got)
	}
}

func TestFollowUpErrorsHideNoCause(t *testing.T) {
	var dump, stderr strings.Builder
	fail := func(name, kind, message string) {
		fmt.Fprintf(&dump, "-- Name: %s; Type: %s; Schema: public; Owner: app\nstatement;\n", name, kind)
		fmt.Fprintf(&stderr, "psql:/schema.sql:%d: ERROR:  %s\nLOCATION:  here\n",
			strings.Count(dump.String(), "\n"), message)
	}
	dump.WriteString("-- Database \"app\" dump\n")
	for i := range 30 {
		fail(fmt.Sprintf("f%d(integer)", i), "FUNCTION", `58P01: could not access file "$libdir/gone"`)
		fail(fmt.Sprint("my view", i), "VIEW", fmt.Sprintf("42883: function public.f%d(integer) does not exist", i))
		fail(fmt.Sprint("w", i), "VIEW", fmt.Sprintf(`42P01: relation "public.my view%d" does not exist`, i))
	}
	fail("old", "VIEW", "42883: function pg_removed() does not exist")
	fail("i", "INDEX", "42883: function g(text) does not exist\n"+`CONTEXT:  SQL function "norm" during inlining`)
	dump.WriteString("-- Database \"shop\" dump\n")
	fail("child", "TABLE", `42804: column "b" in child table must not be a generated column`)
	h := fake.New()
	h.Put("/schema.sql", dump.String())
	got := fmt.Sprint(explainRestore(t.Context(), h, "/schema.sql", stderr.String(), 17))
	for _, want := range []string{
		"function public.f0(integer) in app, ",
		`more: could not access file "$libdir/gone"; view public.old in app: function`,
		"index public.i in app: function g(text) does not exist in the function norm, which needs ALTER FUNCTION",
		`table public.child in shop: column "b"`, "(errors that follow from these: 60)",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is not in %s", want, got)
		}
	}
}

func TestNoErrorIsCutInSilence(t *testing.T) {
	var log strings.Builder
	for i := range maxErrors + 3 {
		fmt.Fprintf(&log, "LOG: setting %d\n", i)
	}
	if got := extractErrors(log.String(), "LOG:"); !strings.Contains(got, "setting 19; and 3 more") {
		t.Error(got)
	}
}

func TestPgUpgradeIsQuotedWithoutItsDeletedFiles(t *testing.T) {
	const dir = "/new/pg_upgrade_output.d/1/"
	h := fake.New()
	h.Put(dir+"a.log", strings.Repeat("pg_restore: creating\n", 99)+"pg_restore: error: first table")
	h.Put(dir+"b.log",
		"pg_restore: error: second\n-- For binary upgrade, must\nSELECT pg_catalog.binary_upgrade_x();\ntable")
	h.Put(dir+"columns.txt", "In database: app\n  public.t.c")
	consult := func(file string) string {
		return "Consult the last few lines of \"" + dir + file + "\" for\nthe probable cause of the failure.\n"
	}
	for output, want := range map[string]string{
		"*failure*\n" + consult("a.log") + consult("b.log"):  "pg_upgrade: *failure* error: first table error: second table",
		"A list is in the file:\n    " + dir + "columns.txt": "pg_upgrade: A list is: In database: app public.t.c",
	} {
		if got := explainPgUpgrade(t.Context(), h, output).Error(); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
