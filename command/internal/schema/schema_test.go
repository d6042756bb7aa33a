package schema

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/command/internal/schema/schematest"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner"
)

func buildText(t *testing.T, registry runner.Registry) []byte {
	t.Helper()
	text, err := Build(registry, "1.0.0")
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func compileSchema(t *testing.T, registry runner.Registry, fragment string) schematest.Schema {
	t.Helper()
	path := filepath.Join(t.TempDir(), FileName)
	if err := os.WriteFile(path, buildText(t, registry), 0o644); err != nil {
		t.Fatal(err)
	}
	return schematest.Compile(t, path+fragment)
}

func TestExamplesAreValid(t *testing.T) {
	s := compileSchema(t, roles.Registry(), "")
	for _, name := range playbooks.Examples() {
		path := "../../../playbooks/examples/" + name + ".yml"
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Validate(t, string(text)); err != nil {
			t.Errorf("%s: %v", path, err)
		}
	}
}

func TestNotationsAreValid(t *testing.T) {
	s := compileSchema(t, roles.Registry(), "")
	for _, text := range []string{
		"", "all:", "mine: {hosts: db1, children: other, vars: }", `all: {hosts: {"db[1:3]": , 7: {}}}`,
		"all: {vars: {mine: [1, {a: b}], custom: {team: payments}, ansible_python_interpreter: x, hosts: 3}}",
		"all: {vars: {patroni: , etcd: '{{ mine }}', postgres: {roles: '{{ mine }}', databases: ['{% x %}']}}}",
		"all: {vars: {pgbouncer: {port: '{{ 6000 + 432 }}', processes: '2', wait_for_failover: no, pool_mode: }}}",
		"all: {vars: {patroni: {superuser_password: !command [pass, show, db], rewind_password: !env REWIND}}}",
		"all:\n  vars:\n    pgbouncer:\n      password: !vault |\n        $ANSIBLE_VAULT;1.1;AES256\n        6238",
		"all: {vars: {pki: {ca_certificate: !file ca.crt}, ansible_password: !command [a], ansible_port: !vault x}}",
		"all: {vars: {cluster: {hardening: false, postgres_version: '17'}, patroni: {synchronous_mode: true}}}",
		"all: {vars: {postgres: {extensions: [pg_trgm, {name: vector}], parameters: {any.name: 1.5}}}}",
		"a: {vars: {pgbouncer: &shared {port: 1}}}\nb: {vars: {pgbouncer: {<<: *shared, processes: 2}}}",
	} {
		if err := s.Validate(t, text); err != nil {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestMistakesAreRefused(t *testing.T) {
	for fragment, mistakes := range map[string]map[string]string{
		"": {
			"all: {vars: {patroni: {tll: 30}}}":                                      "'tll' not allowed",
			"all: {hosts: {db1: {pgbouncer: {prot: 1}}}}":                            "'prot' not allowed",
			"a: {children: {b: {children: {c: {vars: {etcd: {quota: 1}}}}}}}":        "'quota' not allowed",
			"postgres: {vars: {postgres: {databases: [{grants: [{tabels: []}]}]}}}":  "'tabels' not allowed",
			"all: {vars: {patroni: {slots: {cdc: {plugn: pgoutput}}}}}":              "'plugn' not allowed",
			"all: {vars: {postgres: {extensions: [{name: vector, shema: public}]}}}": "'shema' not allowed",
			"all: {children: {etcd: {host: {db1: {}}}}}":                             "'host' not allowed",
			"all: {hosts: [db1]}":                                  "got array",
			"all: {vars: {pgbouncer: {port: many}}}":               "pgbouncer/port",
			"all: {vars: {pgbouncer: {wait_for_failover: maybe}}}": "wait_for_failover",
			"all: {vars: {haproxy: {connect_timeout: 30}}}":        "haproxy/connect_timeout",
			"all: {vars: {cluster: {networks: 10.0.0.0/16}}}":      "cluster/networks",
		},
		Variables: {"mine: 1\npatroni: {tll: 30}": "'tll' not allowed", "patroni: fast": "/patroni"},
	} {
		s := compileSchema(t, roles.Registry(), fragment)
		for text, want := range mistakes {
			if err := s.Validate(t, text); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: want %s, got %v", text, want, err)
			}
		}
	}
}

// yaml-language-server would apply the root's keyword to the files of group_vars.
func TestVariablesSetEachKeywordOfTheRoot(t *testing.T) {
	text := buildText(t, roles.Registry())
	var root map[string]json.RawMessage
	var parts struct {
		Definitions struct{ Variables map[string]json.RawMessage }
	}
	if err := json.Unmarshal(text, &root); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(text, &parts); err != nil {
		t.Fatal(err)
	}
	for keyword := range root {
		if parts.Definitions.Variables[keyword] == nil && keyword[0] != '$' && keyword != "definitions" {
			t.Errorf("the variables inherit %s", keyword)
		}
	}
}
