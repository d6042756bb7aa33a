package jinja

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
)

// testScope has the variables in testdata/vars.yml, plus "broken", which returns an error.
type testScope struct{ vars *yaml.Node }

func newScope(t testing.TB) testScope {
	t.Helper()
	var n yaml.Node
	if err := yaml.Unmarshal(must(os.ReadFile("testdata/vars.yml")), &n); err != nil {
		t.Fatal(err)
	}
	return testScope{value.Set(value.Typed(n.Content[0], nil), "evil", value.Text("{{ 1 }}"))}
}

func (s testScope) Variable(name string) (*yaml.Node, error) {
	if name == "omit" {
		return value.Text(Omit), nil
	}
	if name == "broken" {
		return nil, errors.New("it is broken")
	}
	return value.Get(s.vars, name), nil
}

func (s testScope) Lookup(plugin string, terms []*yaml.Node, _ *yaml.Node) ([]*yaml.Node, error) {
	if plugin == "list" {
		return terms, nil
	}
	if n := value.Get(s.vars, terms[0].Value); n != nil {
		return []*yaml.Node{n}, nil
	}
	return nil, ifElse[error](plugin == "vars", &UndefinedError{Name: terms[0].Value}, os.ErrNotExist)
}

func (testScope) Include(name string) (string, error) {
	if name == "itself" {
		return "{% include 'itself' %}", nil
	}
	if name == "own-parent" {
		return "{% extends 'own-parent' %}", nil
	}
	content, err := os.ReadFile("testdata/" + name)
	return string(content), err
}

func (s testScope) evalToJSON(source string, form Form) (string, error) {
	t, err := Parse(source, Options{Form: form})
	if err != nil {
		return "", err
	}
	n, err := t.Value(s)
	if err != nil {
		return "", err
	}
	return string(value.JSON(ifElse(form == InFile, stringNode(Str(n)), n))), nil
}

// The expected results in testdata/ansible.jsonl come from ansible-core 2.19.11.
func TestSameAsAnsible(t *testing.T) {
	s := newScope(t)
	for line := range strings.Lines(string(must(os.ReadFile("testdata/ansible.jsonl")))) {
		var c struct {
			Source            string
			File, Bare, Fails bool
			Want              json.RawMessage
		}
		failOnError(json.Unmarshal([]byte(line), &c))
		got, err := s.evalToJSON(c.Source, ifElse(c.File, InFile, ifElse(c.Bare, Bare, InValue)))
		if c.Fails != (err != nil) {
			t.Errorf("%q: %s, %v", c.Source, got, err)
		} else if !c.Fails && got != string(value.JSON(must(value.FromJSON(c.Want)))) {
			t.Errorf("%q:\n got %s\nwant %s", c.Source, got, c.Want)
		}
	}
	if now := value.JSON(s.vars); string(now) != string(value.JSON(newScope(t).vars)) {
		t.Errorf("the variables were changed: %s", now)
	}
}

func TestLazyAndSafe(t *testing.T) {
	for source, want := range map[string]string{
		`{{ 1 if on else broken }}{{ on or broken }}`:                             `"1True"`,
		`{{ ['port' in vars, 'no' in vars, vars.conf.z] }}`:                       `[true,false,"x"]`,
		`{{ users | json_query("[?age > ` + "`35`" + `].[name, age]") }}`:         `[["bo",40]]`,
		`{{ {'c': conf} | community.general.json_query('c') }}`:                   `{"z":"x","b":1.5,"a":false}`,
		`{{ conf | json_query('keys(@)') }}`:                                      `["z","b","a"]`,
		`{{ {'b': {'n': 1}, 'c': {'n': 2}, 'a': {'n': 3}} | json_query('*.n') }}`: `[1,2,3]`,
		`{{ conf | json_query('{y: z, x: b}') }}`:                                 `{"y":"x","x":1.5}`,
		`{{ users | json_query("[?name > 'al' && name <= 'bo'].name") }}`:         `["bo"]`,
		`{{ [7312345678901234567, 1.0] | json_query('[]') }}`:                     `[7312345678901234567,1.0]`,
		`{{ evil }} {{ [evil] | first }}`:                                         `"{{ 1 }} {{ 1 }}"`,
		`{{ lookup('file', 'x', errors='ignore') }}`:                              `null`,
		`{% include 'nothing' ignore missing %}a`:                                 `"a"`,
		`{{ ('a' if false) | default('b') }}{{ 'a' if false }}`:                   `"b"`,
	} {
		if got, err := newScope(t).evalToJSON(source, InValue); got != want {
			t.Errorf("%s = %s, %v; want %s", source, got, err, want)
		}
	}
}

func TestErrorsHavePositions(t *testing.T) {
	for source, want := range map[string]string{
		"a\n {{ a | lowr }}":             `2:9: pgrun has no filter "lowr"`,
		"{{ a | select('defind') }}":     `1:15: pgrun has no test "defind"`,
		"\n{% if a %}":                   "2:9: syntax error: {% endif %} is missing",
		"{% call a() %}":                 `1:4: the tag "call"`,
		"{{ port $ }}":                   "syntax error",
		"#jinja2: a: 1\n":                `does not support the setting "a: 1"`,
		"\n\n{{ conf.no }}":              `3:9: "no" is undefined`,
		"{{ broken | default(1) }}":      "it is broken",
		"{{ broken is defined }}":        "it is broken",
		"{{ names | sort(revers=1) }}":   `no argument "revers"`,
		"{{ lookup(name, 'a') }}":        "name in quotes",
		"{{ " + strings.Repeat("(", 999): "not closed",

		"{% extends 'base.j2' %}\n{% block row %}\n{{ no }}{% endblock %}": `1:12: line 3: "no" is undefined`,
	} {
		_, err := newScope(t).evalToJSON(source, InFile)
		at, ok := errors.AsType[*Error](err)
		if !ok || !strings.Contains(fmt.Sprintf("%d:%d: %v", at.Line, at.Column, at), want) {
			t.Errorf("%.40q: %#v, %v; want %s", source, at, err, want)
		}
	}
}

const often = "{% set n = namespace(v='x', l=[1]) %}{% for i in range(99) %}"

// The clock stands still, so that the time limit does not come first on a slow machine.
func TestRunawayTemplatesAreStopped(t *testing.T) {
	for source, want := range map[string]string{
		`{{ range(10**9) }}`: "too large", `{{ 'x' * 10**10 }}`: "too large", `{{ 9 ** 999999999 }}`: "too large",
		`{{ '%9999999999s' % 1 }}`:                                          "too large",
		often + `{% set n.v = n.v ~ n.v %}{% endfor %}`:                     "too large",
		often + `{% set n.l = [n.l, n.l] %}{% endfor %}{{ n.l }}`:           "too large",
		`{% set l = [] %}{{ l.append(l) }}{{ l }}`:                          "contains itself",
		`{{ '&a [*a]' | from_yaml }}`:                                       "contains itself",
		`{% macro m() %}{{ m() }}{% endmacro %}{{ m() }}`:                   "calls itself endlessly",
		`{% macro m(a=m()) %}{% endmacro %}{{ m() }}`:                       "calls itself endlessly",
		`{% extends 'own-parent' %}`:                                        "extends itself endlessly",
		`{% include 'itself' %}`:                                            "calls itself endlessly",
		"{{ " + strings.Repeat("(", 999) + strings.Repeat(")", 999) + " }}": "too deeply",
	} {
		synctest.Test(t, func(t *testing.T) { wantStopped(t, source, want) })
	}
}

func TestSlowTemplatesAreStopped(t *testing.T) {
	for source, want := range map[string]string{
		strings.Repeat(often, 9) + strings.Repeat("{% endfor %}", 9): "endless loop",
		`{{ ('a' * 50 ~ '!') is match('(a+)+$') }}`:                  "takes more than",
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			wantStopped(t, source, want)
		})
	}
}

func wantStopped(t *testing.T, source, want string) {
	t.Helper()
	if _, err := newScope(t).evalToJSON(source, InValue); !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("%.80s: %v, want %s", source, err, want)
	}
}

func TestUses(t *testing.T) {
	for source, want := range map[string]string{
		`{{ a.b['c'][d].e }}{{ f.g.items() | length }}`:                      "[[a b c] [d] [f g]]",
		`{% set a = a %}{{ a }}{% if b %}{% set c = 1 %}{% endif %}{{ c }}`:  "[[a] [b] [c]]",
		`{% for a in b if a %}{{ loop.index }}{% else %}{{ a }}{% endfor %}`: "[[b] [a]]",
		`{% macro m(a, b=c) %}{{ a ~ d }}{% endmacro %}{{ m(a) }}`:           "[[c] [d] [a]]",
		`{{ lookup('file', 'a/' ~ b + '.c') }}{{ vars['x_' ~ y].z }}`:        "[[b] [y]] file(a/*.c) vars(x_*)",
		`{% import 'a.j2' as a %}{{ a.b() }}`:                                "[] include(a.j2)",

		`{% extends 'a' %}{% with a = 1 %}{% block b %}{{ a }}{% endblock %}{% endwith %}`: "[[a]] include(a)",
	} {
		uses := must(Parse(source, Options{})).Uses()
		got := fmt.Sprint(uses.Variables)
		for _, l := range uses.Lookups {
			got += fmt.Sprintf(" %s(%s)", l.Plugin, l.Terms[0].Pattern())
		}
		if got != want {
			t.Errorf("%s: %s, want %s", source, got, want)
		}
	}
}

const condition = "conf.z | default('a') == name and port is defined"

func BenchmarkParse(b *testing.B) {
	for b.Loop() {
		must(Parse(condition, Options{Form: Bare}))
	}
}

func BenchmarkValue(b *testing.B) {
	s, t := newScope(b), must(Parse(condition, Options{Form: Bare}))
	for b.Loop() {
		must(t.Value(s))
	}
}
