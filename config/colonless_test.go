package config_test

import (
	"maps"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
)

type settings struct {
	Name       string                   `yaml:"name"`
	Superuser  bool                     `yaml:"superuser"`
	Parameters map[string]any           `yaml:"parameters"`
	Secrets    map[string]config.Secret `yaml:"secrets"`
}

func TestACommaDoesNotCutAValue(t *testing.T) {
	const cut = ": in braces a comma ends this value, so the rest is read as a key without a colon: quote the value"
	for text, want := range map[string]string{
		"parameters: {search_path: a,b}":                   "f.yml:1:27: role.parameters.search_path" + cut,
		"parameters: {search_path: a, b , c, jit: off}":    "f.yml:1:27: role.parameters.search_path" + cut,
		"parameters: {datestyle: iso, mdy}":                "f.yml:1:25: role.parameters.datestyle" + cut,
		`parameters: {search_path: public, "$user"}`:       "f.yml:1:27: role.parameters.search_path" + cut,
		"\ufeffparameters: {é: 1,2}":                       "role.parameters.é" + cut,
		"name: x\r\nparameters: {a: 1,\r\n  b # c: d\r\n}": "f.yml:2:17: role.parameters.a" + cut,
		"name: x\rparameters: {z: , a: 1,b}\r":             "role.parameters.a" + cut,
		"parameters: {inner: {a: 1,b}}":                    "role.parameters.inner.a" + cut,
		"{name: this, that}":                               "f.yml:1:8: role.name" + cut,
		"secrets: {board: hunter1,hunter2}":                "role.secrets.board" + cut,
		"parameters: {work_mem:4MB}":                       `f.yml:1:14: role.parameters: a name and its value need ": "`,
		"parameters: {work_mem=4MB}":                       `f.yml:1:14: role.parameters: a name and its value need ": "`,
	} {
		err := decodeYAML(text, &settings{}).Err()
		if err == nil {
			t.Errorf("%q passes", text)
			continue
		}
		got := err.Error()
		if !strings.Contains(got, want) || strings.Count(got, "f.yml:") != 1 || strings.Contains(got, "hunter") {
			t.Errorf("%q:\n got %s\nwant %s", text, got, want)
		}
	}
}

func TestNullOnPurposeStaysValid(t *testing.T) {
	for _, text := range []string{
		"parameters: {a: 1, b: null}", "parameters: {a: 1, b: ~}", "parameters: {a: 1, b: }", "parameters: {a: 1, b:}",
		"parameters: {b:, a: 1}", "parameters: {a: 1, b : }", `parameters: {a: 1, "b":}`, `parameters: {a: 1, 'b': }`,
		"parameters:\n  a: 1\n  b:\n", "parameters: {a: 1, b: # later\n}", "parameters: {a: 1, &x b: }",
		"\ufeffparameters: {a: 1, b: }", "# é\r\nname: é\rparameters: {a: 1,\r\n b: }",
	} {
		var got settings
		problems := decodeYAML(text, &got)
		if err := problems.Err(); err != nil {
			t.Errorf("%q: %v", text, err)
		}
		if !maps.Equal(got.Parameters, map[string]any{"a": 1, "b": nil}) || len(problems.Warnings()) > 0 {
			t.Errorf("%q gives %v, %v", text, got.Parameters, problems.Warnings())
		}
	}
}

func TestAKeyWithoutAColonIsWarnedOf(t *testing.T) {
	for text, want := range map[string]string{
		"{name: app, superuser}": "f.yml:1:13: role.superuser: has no colon, so its value is null",
		"parameters: {jit}":      "f.yml:1:14: role.parameters.jit: has no colon, so its value is null",
	} {
		problems := decodeYAML(text, &settings{})
		if err := problems.Err(); err != nil {
			t.Errorf("%q: %v", text, err)
		}
		if got := problems.Warnings(); len(got) != 1 || !strings.HasPrefix(got[0].String(), want) {
			t.Errorf("%q: %v, want %s", text, got, want)
		}
	}
}
