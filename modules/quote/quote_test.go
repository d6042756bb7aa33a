package quote

import (
	"os/exec"
	"testing"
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
