package escape

import (
	"net/url"
	"os/exec"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/escape/escapetest"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/pg/pgclient"
)

func TestYAMLIsReadBack(t *testing.T) {
	for _, s := range escapetest.Strings(1000) {
		want := map[string]any{s: []any{s, map[string]any{"k": s}}}
		block, err := YAML(want)
		if err != nil {
			t.Fatalf("%q: %v", s, err)
		}
		word := YAMLScalar(s)
		for _, text := range []string{string(block), word + ": [" + word + ", {k: " + word + "}]"} {
			var got any
			if err := yaml.Unmarshal([]byte(text), &got); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%q is read as %q (%v) from %s", s, got, err, text)
			}
		}
	}
}

func TestYAMLQuotesWhatVersion11WouldConvert(t *testing.T) {
	for _, s := range []string{"=", "<<", "on", "N", "1:30", "0x_", "0b_", "0x10000000000000000", ".5_", "1.0e+999",
		"2001-13-45", "2001-12-14 21:59:43.10 -5"} {
		if text, err := YAML(s); err != nil || string(text) != `"`+s+"\"\n" || YAMLScalar(s) != `"`+s+`"` {
			t.Errorf("%s is written as %s and %s: %v", s, text, YAMLScalar(s), err)
		}
	}
}

// Another notation would change files, and so restart services.
func TestYAMLKeepsOrdinaryValues(t *testing.T) {
	value := map[string]any{"a": []any{"10.0.0.1:5432", "a, b", "%(a)s: b", "", "17", 17, 0.5, true, nil, "128MB",
		"[::1]"},
		"b": map[string]any{}, "c": map[string]string{"d": "/bin/sh -c 'a; b'", "e": "http://a/b?c"}}
	want, _ := yaml.Marshal(value)
	if got, err := YAML(value); err != nil || string(got) != string(want) {
		t.Errorf("%v\n%s\nwant\n%s", err, got, want)
	}
}

func TestURLIsReadBack(t *testing.T) {
	for _, s := range escapetest.Strings(1000) {
		u, err := url.Parse("x://h/" + URL(s) + "?k=" + URL(s))
		if err != nil || u.Path != "/"+s || u.Query().Get("k") != s || strings.Contains(URL(s), "+") {
			t.Errorf("%q is written as %s: %v", s, URL(s), err)
		}
	}
}

func TestPassfileIsReadBack(t *testing.T) {
	for _, s := range escapetest.Lines(1000) {
		login := pgclient.Login{User: s}
		if got := login.StoredPassword("*:*:*:" + Passfile(s) + ":" + Passfile(s) + "\n"); got != s {
			t.Errorf("%q is read as %q", s, got)
		}
	}
}

// The patterns restate the grammars, whose parsers are inside the services.
func TestQuotedStringsFollowTheirGrammars(t *testing.T) {
	for name, x := range map[string]struct {
		write   func(string) string
		grammar string // its group has the string with C's escapes
		doubled *strings.Replacer
	}{
		"label": {Label, `^"((?:[^"\\\n]|\\["\\n])*)"$`, strings.NewReplacer()},
		"unit":  {UnitArgument, `^"((?:[^"\\%$\n]|\\.|%%|\$\$)*)"$`, strings.NewReplacer("%%", "%", "$$", "$")},
		"setting": {func(s string) string { return ServerSetting("a", s) }, `^a = '((?:[^'\\\n]|\\.|'')*)'\n$`,
			strings.NewReplacer("''", "'", `"`, `\"`)},
	} {
		grammar := regexp.MustCompile(x.grammar)
		for _, s := range escapetest.Strings(1000) {
			found := grammar.FindStringSubmatch(x.write(s))
			if found == nil {
				t.Fatalf("%s: %q is written as %s", name, s, x.write(s))
			}
			if got, err := strconv.Unquote(`"` + x.doubled.Replace(found[1]) + `"`); err != nil || got != s {
				t.Errorf("%s: %q is read as %q: %v", name, s, got, err)
			}
		}
	}
}

// systemd reads double quotes in an EnvironmentFile as a shell does.
func TestUnitVariableIsReadBack(t *testing.T) {
	values := escapetest.Strings(1000)
	var script strings.Builder
	for _, s := range values {
		script.WriteString(UnitVariable("a", s) + `printf '%s\0' "$a"` + "\n")
	}
	shell := exec.Command("sh")
	shell.Stdin = strings.NewReader(script.String())
	if out, err := shell.Output(); err != nil || string(out) != strings.Join(values, "\x00")+"\x00" {
		t.Errorf("%v: %q", err, out)
	}
}
