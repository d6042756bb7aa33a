package quote

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgrun/pgrun/internal/base/escape/escapetest"
	"github.com/pgrun/pgrun/internal/base/lists"
)

func TestShellReadsTheWordBack(t *testing.T) {
	for _, word := range []string{"", "a=b/c.yml", "a b", "it's", "a$(id)b", "a\nb", `\`, "*", "~", "ä"} {
		for _, quoted := range []string{Shell(word), ShellIfNeeded(word)} {
			out, err := exec.Command("sh", "-c", "printf '[%s]' "+quoted+" end").Output()
			if err != nil {
				t.Fatal(err)
			}
			if string(out) != "["+word+"][end]" {
				t.Errorf("%s is read as %s", quoted, out)
			}
		}
	}
}

func TestShownSQLKeepsItsNames(t *testing.T) {
	for sql, want := range map[string]string{
		`ALTER TABLE s."Größe a" ALTER "x""y\"`: `ALTER TABLE s."Größe a" ALTER "x""y\"`,
		`ALTER SEQUENCE "a"."two  s"`:           `ALTER SEQUENCE "a".U&"two\+000020\+000020s"`,
		"DROP OWNED BY \"a`\"\"b\\\"":           `DROP OWNED BY U&"a\+000060""b\+00005C"`,
		"\"\x1b\n\u00a0\"":                      `U&"\+00001B\+00000A\+0000A0"`,
	} {
		if got := Shown(sql); got != want {
			t.Errorf("%q: got %s, want %s", sql, got, want)
		}
	}
}

func TestQuotesAndBackslashes(t *testing.T) {
	const text = `a'b\c`
	for got, want := range map[string]string{
		Literal(text): `E'a''b\\c'`, StandardLiteral(text): `'a''b\c'`, Conninfo(text): `'a\'b\\c'`,
	} {
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestShellReadsOddWordsBack(t *testing.T) {
	words := escapetest.Strings(1000)
	for _, write := range []func(string) string{Shell, ShellIfNeeded} {
		out, err := exec.Command("sh", "-c", `printf '%s\0' `+lists.Join(words, " ", write)).Output()
		if err != nil || string(out) != strings.Join(words, "\x00")+"\x00" {
			t.Errorf("%v: %q", err, out)
		}
	}
}

func TestConninfoIsReadBack(t *testing.T) {
	for _, name := range escapetest.Strings(300) {
		c, err := pgconn.ParseConfig("host=h sslmode=disable password=p dbname=" + Conninfo(name) + " user=u")
		if err != nil || c.Database != name || c.User != "u" {
			t.Errorf("%q is written as %s: %v", name, Conninfo(name), err)
		}
	}
}

// The patterns are those of PostgreSQL's lexer. TestOddValues, in the lab, has a server read the strings.
func TestSQLIsOneToken(t *testing.T) {
	identifier := regexp.MustCompile(`^"((?:[^"]|"")+)"$`)
	literal := regexp.MustCompile(`^(?:'((?:[^'\\]|'')*)'|E'((?:[^'\\]|''|\\\\)*)')$`)
	for _, s := range escapetest.Strings(1000) {
		if m := identifier.FindStringSubmatch(Identifier(s)); m == nil || strings.ReplaceAll(m[1], `""`, `"`) != s {
			t.Errorf("%q is written as %s", s, Identifier(s))
		}
		m := literal.FindStringSubmatch(Literal(s))
		if m == nil || strings.NewReplacer("''", "'", `\\`, `\`).Replace(m[1]+m[2]) != s {
			t.Errorf("%q is written as %s", s, Literal(s))
		}
	}
}
