package jinja

import (
	"encoding/json"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"
)

func testVariables(t *testing.T) *yaml.Node {
	t.Helper()
	var n yaml.Node
	text := `{tags: {Name: db-1, Role: Postgres, "pgrun:groups": "etcd,postgres", Evil: "{{ 1 + 1 }}", On: "yes"},
		cores: 2}`
	if err := yaml.Unmarshal([]byte(text), &n); err != nil {
		t.Fatal(err)
	}
	return n.Content[0]
}

func TestValues(t *testing.T) {
	for source, want := range map[string]string{
		`tags.Name`: `"db-1"`,
		`tags.Role.lower() == 'postgres' and ','.join(['a', 'b']) == 'a,b'`:                         `true`,
		`tags.Name.endswith('1') and not tags.Name.startswith(('a', 'b'))`:                          `true`,
		`tags.Name.rsplit('-', 1)[0] ~ tags.Name.split('-', 1)[1]`:                                  `"db1"`,
		`tags.Role | lower in ['postgres']`:                                                         `true`,
		`'db' ~ '-1' in tags.values()`:                                                              `true`,
		`tags.Name[:2]`:                                                                             `"db"`,
		`'a-b-c'.split('-', 1) + 'a-b-c'.rsplit('-', 1)`:                                            `["a","b-c","a-b","c"]`,
		`'a:b'.partition(':')[2] ~ 'a:b:c'.rpartition(':')[0]`:                                      `"ba:b"`,
		`'xax'.lstrip('x') ~ 'xax'.rstrip('x') ~ 'a-b'.removeprefix('a-') ~ '1'.zfill(2)`:           `"axxab01"`,
		`['abab'.find('b'), 'abab'.rfind('b'), 'aaa'.replace('a', 'b', 2), '{}-{}'.format('a', 1)]`: `[1,3,"bba","a-1"]`,
		`22`:                              `22`,
		`'22'`:                            `"22"`,
		`cores * 1.5`:                     `3`,
		`tags['pgrun:groups'].split(',')`: `["etcd","postgres"]`,
		`tags['pgrun:groups'] | split(',') | last`:                   `"postgres"`,
		`tags['pgrun:groups'].split(',') | map('upper') | list`:      `["ETCD","POSTGRES"]`,
		`'etcd' in tags['pgrun:groups'].split(',')`:                  `true`,
		`'etc' in tags['pgrun:groups'].split(',')`:                   `false`,
		`'etcd' not in tags['pgrun:groups'].split(',') or cores > 2`: `false`,
		`'postgres' in tags.Role | lower`:                            `true`,
		`'etcd' in tags.Role | lower`:                                `false`,
		`'etcd' in tags.None_ | default('')`:                         `false`,
		`'etcd' in (tags.Nothing | default('')).split(',')`:          `false`,
		`'Name' in tags and cores in [1, 2]`:                         `true`,
		`cores in (1, 2)`:                                            `true`,
		`tags.Name.split('-')[0] == 'db'`:                            `true`,
		`tags.Name.split('-')[0] in ['db', 'lb']`:                    `true`,
		`tags.Name.split('-')[-1]`:                                   `"1"`,
		`tags.Role.split('-')[-1]`:                                   `"Postgres"`,
		`tags.Name.split('-')[0].upper()`:                            `"DB"`,
		`'a b'.split()`:                                              `["a","b"]`,
		`tags.Name.startswith('db')`:                                 `true`,
		`tags.Name.replace('-', '_')`:                                `"db_1"`,
		`tags.Role.lower()`:                                          `"postgres"`,
		`' a '.strip()`:                                              `"a"`,
		`tags.get('Nothing', 'x')`:                                   `"x"`,
		`tags.Name | regex_replace('^(\w+)-(\d)$', '\\2$\\1')`:       `"1$db"`,
		`tags.Name | regex_replace('^(\w+)-.*', '\1')`:               `"db"`,
		`tags.Name | regex_search('\d+')`:                            `"1"`,
		`tags.On | bool | ternary('a', 'b')`:                         `"a"`,
		`tags.Role | lower == 'postgres'`:                            `true`,
		`tags.Nothing is defined and tags.Nothing == 'x'`:            `false`,
		`tags.Nothing is not defined`:                                `true`,
		`tags.Nothing | lower | default('x')`:                        `"x"`,
		`not tags.Name is match('b')`:                                `true`,
		`tags.Name is search('b')`:                                   `true`,
		`'a' if 'db' in tags.Name else 'b'`:                          `"a"`,
		`'a' if tags.Name is defined else 'b'`:                       `"a"`,
		`{'site': {'name': tags.Name ~ '!'}, 'n': none}`:             `{"n":null,"site":{"name":"db-1!"}}`,
		`tags.Evil`: `"{{ 1 + 1 }}"`,
	} {
		e, err := Compile(source)
		if err != nil {
			t.Errorf("%s: %v", source, err)
			continue
		}
		n, err := e.Eval(testVariables(t))
		if err != nil {
			t.Errorf("%s: %v", source, err)
			continue
		}
		var value any
		n.Decode(&value)
		if got, _ := json.Marshal(value); string(got) != want {
			t.Errorf("%s = %s, want %s", source, got, want)
		}
	}
}

func TestSyntaxErrorsAreFoundByCompile(t *testing.T) {
	for source, want := range map[string]string{
		``: "syntax error", `a ==`: "syntax error", `a b`: "syntax error", `tags['a`: "not closed", `(a`: "parenthesis",
		`{{ a }}`: "without {{ }}", `a }} {{ b`: "too early", `a | lowr`: `no filter "lowr"`,
		`a is not defind`: `no test "defind"`, `a }}{% include '/etc/passwd' %}{{ b`: "include",
	} {
		if _, err := Compile(source); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", source, err, want)
		}
	}
}

func TestFailures(t *testing.T) {
	for source, want := range map[string]string{
		`nothing`: `"nothing" is undefined`, `tags.Site`: `"Site" is undefined`,
		`tags['a:b'].split(',')`: `"a:b" is undefined`,
		`tags.Site not in ['a']`: "undefined", `'a' in tags.Site`: "undefined", `[tags.Site]`: "undefined",
		`tags.Site | bool`: "undefined", `tags.Site > 1`: "undefined", `cores % 0`: "divide by zero",
		`tags.Name | regex_replace('(') | default('')`: "missing closing", `lookup('file', '/etc/passwd')`: "lookup",
	} {
		e, err := Compile(source)
		if err != nil {
			t.Fatalf("%s: %v", source, err)
		}
		if _, err := e.Eval(testVariables(t)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", source, err, want)
		}
	}
}

func TestTextWithExpressions(t *testing.T) {
	e, err := CompileText("in {{ tags.Name }} {{ tags.Evil }}")
	if err != nil {
		t.Fatal(err)
	}
	if n, err := e.Eval(testVariables(t)); err != nil || n.Value != "in db-1 {{ 1 + 1 }}" || n.Tag != "!unsafe" {
		t.Errorf("%v, %v", n, err)
	}
}
