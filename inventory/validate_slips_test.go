package inventory_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
)

// listWarnings returns the warnings of inventories that must have no error.
func listWarnings(t *testing.T, files map[string]string, sources ...string) string {
	t.Helper()
	dir := writeFiles(t, files)
	var paths, warnings []string
	for _, source := range sources {
		paths = append(paths, filepath.Join(dir, source))
	}
	var p config.Problems
	inv := inventory.Load(paths, nil, &p)
	inv.SectionKeys = map[string][]string{
		"cluster": {"name", "networks"}, "pki": {"ca_certificate", "ca_key", "required", "members"},
		"postgres": {"databases", "port", "packages", "parameters", "data_dir"}, "pgbouncer": {"port", "packages"},
	}
	inv.CheckKeys([]string{"cluster", "pki", "postgres", "pgbouncer"}, &p)
	if err := p.Err(); err != nil {
		t.Fatal(err)
	}
	for _, w := range p.Warnings() {
		warnings = append(warnings, strings.ReplaceAll(w.String(), dir+"/", ""))
	}
	return strings.Join(warnings, "\n")
}

func TestSlipsGetAWarningOfTheirOwn(t *testing.T) {
	const file = "group_vars/all.yml"
	for vars, want := range map[string]string{
		"postgres:\nport: 1\ndatabases: []": file + `:2:1: the variable "port" has no effect (did you mean ` +
			"postgres.port?): indent it below postgres\n" + file + `:3:1: the variable "databases" has no effect (did`,
		"networks: []\ncluster: {}":               file + `:1:1: the variable "networks" has no effect (did you mean`,
		"tls: {ca_certificate: x}":                file + `:1:1: the variable "tls" has no effect, but it has the keys`,
		"tls: {required: true, members: true}":    file + `:1:1: the variable "tls" has no effect, but`,
		"pik: {required: true}":                   file + `:1:1: the variable "pik" has no effect, but`,
		"рki: {ca_key: x}":                        file + `:1:1: the variable "\u0440ki" has no effect, but`,
		"a: '{{ a }}'\n\u200bpki: {}":             file + `:2:1: the variable "\u200bpki" has no effect, since its name has`,
		"postgres: {parameters: {a: “60s”}}":      file + ":1:28: postgres.parameters.a: typographic quotes",
		"postgres: {parameters: {a: '“60s”'}}":    "",
		"custom: {a: “b”}":                        "",
		"postgres: {port: '{{ port }}'}\nport: 1": "",
		"postgres: {}\npki: {}\ndatabases: []":    "no role knows this variable: databases",
		"docker: {data_dir: /x}":                  "no role knows this variable: docker",
		"tls: &t {ca_key: x}\npki: {<<: *t}":      "no role knows this variable: tls",
		"port: &p 1\npostgres: {port: *p}":        "no role knows this variable: port",
		"nginx: {port: 80, packages: []}":         "no role knows this variable: nginx",
		"web: {ca_key: x, root: y, index: z}":     "no role knows this variable: web",
	} {
		got := listWarnings(t, map[string]string{"i.yml": "all: {hosts: {db1: {}}}", file: vars}, "i.yml")
		if !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%q:\n got %s\nwant %s", vars, got, want)
		}
	}
}

func TestVarsIndentedLikeAHost(t *testing.T) {
	const text = "all:\n  hosts:\n    db1:\n    vars:\n      cluster: {name: a}\n"
	if got := listWarnings(t, map[string]string{"i.yml": text}, "i.yml"); !strings.HasPrefix(got,
		`i.yml:4:5: all.hosts: "vars" is read as the name of a host`) {
		t.Errorf("got %s", got)
	}
	inv := mustLoad(t, text)
	var p config.Problems
	if inv.ClusterAddress(inv.Host("vars"), &p); p.Err() == nil || !strings.Contains(p.Err().Error(), "indent it") {
		t.Errorf("got %v", p.Err())
	}
}

func TestTwoInventoriesWithOneGroupAll(t *testing.T) {
	named := func(name string) string { return "all: {vars: {cluster: {name: " + name + "}}}" }
	for _, c := range []struct {
		files   map[string]string
		sources string
		want    string
	}{
		{map[string]string{"a/i.yml": named("a"), "b/i.yml": named("b")}, "a/i.yml b/i.yml",
			`b/i.yml:1:30: cluster.name: "b" replaces "a" (a/i.yml:1:30)`},
		{map[string]string{"d/a.yml": named("a"), "d/b.yml": named("b")}, "d",
			`d/b.yml:1:30: cluster.name: "b" replaces "a" (d/a.yml:1:30)`},
		{map[string]string{"a/i.yml": "all:", "a/group_vars/all.yml": "cluster: {name: a}", "b/i.yml": named("b")},
			"a/i.yml b/i.yml", `a/group_vars/all.yml:1:17: cluster.name: "a" replaces "b" (b/i.yml:1:30)`},
		{map[string]string{"a/i.yml": named("a"), "b/i.yml": named("a")}, "a/i.yml b/i.yml", ""},
		{map[string]string{"a/i.yml": named("a"), "a/group_vars/all.yml": "cluster: {name: b}"}, "a/i.yml", ""},
	} {
		got := listWarnings(t, c.files, strings.Fields(c.sources)...)
		if !strings.HasPrefix(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%v:\n got %s\nwant %s", c.files, got, c.want)
		}
	}
}
