package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

func TestJSONHasPositions(t *testing.T) {
	var files config.Files
	var problems config.Problems
	root := files.Parse("f.json", []byte("{\"é\": 1, \"a\": [\r\n\t\"\\/\" , true]}"), &problems)
	for path, want := range map[string]string{"é": "f.json:1:7", "a": "f.json:1:15", "a[1]": "f.json:2:9"} {
		if got := files.Pos(yamlnode.Find(root, path)).String(); got != want {
			t.Errorf("%s is at %s, want %s", path, got, want)
		}
	}
}

func TestBadJSON(t *testing.T) {
	for text, want := range map[string]string{
		"{\"a\": \"\\/\",\n\"b\": 1 \"c\": 2}":              `f.json:2:8: is not valid JSON: invalid character '"'`,
		`{"a": 1, "a": 2}`:                                  `f.json:1:10: the key "a" is given twice`,
		strings.Repeat("[", 200) + strings.Repeat("]", 200): "f.json:1:102: is nested more than 100 levels deep",
		"[1 2]": "f.json:1:4: is not valid JSON: invalid character '2'",
	} {
		var problems config.Problems
		new(config.Files).Parse("f.json", []byte(text), &problems)
		if got := fmt.Sprint(problems.Err()); !strings.HasPrefix(got, want) {
			t.Errorf("%.40s: %s, want %s", text, got, want)
		}
	}
}
