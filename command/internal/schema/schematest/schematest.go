// Package schematest validates YAML against a JSON Schema, as an editor with yaml-language-server sees it.
package schematest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"gopkg.in/yaml.v3"
)

// Schema is a compiled JSON Schema.
type Schema struct{ compiled *jsonschema.Schema }

// Compile reads a schema's file, whose path may end with a fragment, and checks it against its draft.
func Compile(t *testing.T, path string) Schema {
	t.Helper()
	compiled, err := jsonschema.NewCompiler().Compile(path)
	if err != nil {
		t.Fatal(err)
	}
	return Schema{compiled}
}

// Validate returns what the schema objects to in a YAML document.
func (s Schema) Validate(t *testing.T, text string) error {
	t.Helper()
	var document yaml.Node
	if err := yaml.Unmarshal([]byte(text), &document); err != nil {
		t.Fatal(err)
	}
	removeTags(&document)
	var value any
	if err := document.Decode(&value); err != nil {
		t.Fatal(err)
	}
	return s.compiled.Validate(value)
}

// removeTags turns a date and a scalar with a custom tag into a string. Keys are strings too, as in JSON.
func removeTags(n *yaml.Node) {
	isCustom := !strings.HasPrefix(n.ShortTag(), "!!")
	if n.Kind == yaml.ScalarNode && (isCustom || n.ShortTag() == "!!timestamp") {
		n.Tag = "!!str"
	}
	for i, child := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 0 && child.ShortTag() != "!!merge" {
			child.Tag = "!!str"
		}
		removeTags(child)
	}
}

// WantValid checks a file against the schema that its first line names.
func WantValid(t *testing.T, path string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	line, _, _ := strings.Cut(string(text), "\n")
	reference, ok := strings.CutPrefix(line, "# yaml-language-server: $schema=")
	if !ok {
		t.Fatalf("%s names no schema: %s", path, line)
	}
	if err := Compile(t, filepath.Join(filepath.Dir(path), reference)).Validate(t, string(text)); err != nil {
		t.Errorf("%s: %v", path, err)
	}
}
