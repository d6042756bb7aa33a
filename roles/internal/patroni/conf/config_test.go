package conf

import (
	"strings"
	"testing"

	"gopkg.in/yaml.v3"
)

func TestSet(t *testing.T) {
	tags := map[string]any{"nofailover": true, "failover_priority": nil}
	for _, text := range []string{"scope: a\nname: \"0o1\"\n", "tags:\n    failover_priority: 2\n    zone: \"yes\"\nscope: a\nname: \"0o1\"\n"} {
		got, err := Set([]byte(text), tags, "tags")
		if err != nil {
			t.Fatal(err)
		}
		var is struct {
			Scope, Name string
			Tags        map[string]any
		}
		if err := yaml.Unmarshal(got, &is); err != nil || is.Scope != "a" || is.Tags["nofailover"] != true || strings.Contains(string(got), "failover_priority") || !strings.Contains(string(got), `"0o1"`) {
			t.Errorf("%v %v\n%s", is, err, got)
		}
		if again, err := Set(got, tags, "tags"); err != nil || string(again) != string(got) {
			t.Errorf("again: %v\n%s", err, again)
		}
	}
}
