package dump

import (
	"fmt"
	"strings"
	"testing"
)

// sample is the dependencies, type, name and text of an entry.
type sample [4]string

func formatHeader(id int, s sample) string {
	return fmt.Sprintf("--\n-- TOC entry %d (class 1259 OID 10%[1]d)\n-- Dependencies: %s\n"+
		"-- Name: %s; Type: %s; Schema: s; Owner: o\n-- Data Pos: 0\n--\n\n", id, s[0], s[2], s[1])
}

// parseSamples numbers the entries from 0. Their OIDs begin at 100.
func parseSamples(t *testing.T, samples ...sample) Schema {
	t.Helper()
	var list, script string
	for id, s := range samples {
		list += fmt.Sprintf("%d; 1259 10%[1]d %s\n", id, s[1])
		script += formatHeader(id, s) + s[3] + "\n\n"
	}
	if _, err := Parse(list+"99; 0 0 ACL\n", script+"-- Completed on Monday"); err == nil {
		t.Error("a script that lacks an entry is accepted")
	}
	schema, err := Parse(list, script+"-- Completed on Monday\n\\unrestrict key")
	if err != nil {
		t.Fatal(err)
	}
	return schema
}

func TestAFunctionKeepsWhatLooksLikeADump(t *testing.T) {
	body := "CREATE FUNCTION f() AS $$\n" + formatHeader(7, sample{}) + "ALTER TABLE t OWNER TO postgres;\n$$;"
	got := parseSamples(t, sample{"", "DATABASE", "d", "CREATE DATABASE d;\n\n\\connect d"},
		sample{"", "FUNCTION", "f()", body + "\n\nALTER FUNCTION f() OWNER TO o;\n\nSET default_tablespace = fast;"},
		sample{"1", "TABLE", "t", "CREATE TABLE t ();"})
	if len(got.Objects) != 2 || got.Database[0].Definition != "CREATE DATABASE d" {
		t.Fatalf("got %+v", got)
	}
	if f := got.Objects[0]; f.Definition != body || f.SetOwner != "ALTER FUNCTION f() OWNER TO o;" || f.Settings != "" {
		t.Errorf("got %+v", f)
	}
	if table := got.Objects[1]; table.Settings != "SET LOCAL default_tablespace = fast;" || table.Needs[0] != "1" {
		t.Errorf("got %+v", table)
	}
}

func TestOnlyWhatNothingNeedsFollowsTheRows(t *testing.T) {
	_, after := parseSamples(t, sample{"", "TABLE", "t"}, sample{"0", "CONSTRAINT", "key", `"key" PRIMARY KEY ("a")`},
		sample{"0", "INDEX", "identity"}, sample{"0", "CONSTRAINT", "referenced"}, sample{"0", "INDEX", "plain"},
		sample{"4", "COMMENT", "INDEX plain"}, sample{"1", "INDEX ATTACH", "key"}, sample{"2 4", "INDEX ATTACH", "part"},
		sample{"0", "CHECK CONSTRAINT", "invalid"}, sample{"0 3", "FK CONSTRAINT", "foreign"},
	).Objects.SplitAtRows([]string{"102"})
	if got := fmt.Sprint(after); got !=
		"[INDEX s.plain COMMENT s.INDEX plain INDEX ATTACH s.part CHECK CONSTRAINT s.invalid]" {
		t.Errorf("deferred %s", got)
	}
}

func TestOnlyRolesAreRenamed(t *testing.T) {
	for kind, text := range map[string]string{
		"TABLE":        "CREATE TABLE \"old\" ();\n\nALTER TABLE old.old OWNER TO @;",
		"ACL":          "SET SESSION AUTHORIZATION @;\nGRANT ALL ON SCHEMA \"old\" TO @ WITH GRANT OPTION;",
		"DEFAULT ACL":  `ALTER DEFAULT PRIVILEGES FOR ROLE @ IN SCHEMA "old" REVOKE ALL ON TABLES FROM @;`,
		"POLICY":       `CREATE POLICY "old" ON "s"."old" AS RESTRICTIVE FOR SELECT TO "an old", @ USING ("old");`,
		"USER MAPPING": `CREATE USER MAPPING FOR @ SERVER "old";`,
	} {
		for _, old := range []string{"old", `"old"`} {
			e := parseSamples(t, sample{"", kind, "n", strings.ReplaceAll(text, "@", old)}).Objects.
				RenameRoles(Renames{"old": "new"})[0]
			if got := strings.TrimSpace(e.Definition + "\n\n" + e.SetOwner); got != strings.ReplaceAll(text, "@", `"new"`) {
				t.Errorf("got %s", got)
			}
		}
	}
}
