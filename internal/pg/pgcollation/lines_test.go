package pgcollation

import (
	"maps"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"
)

func TestTheTagComesAndGoesWithoutATrace(t *testing.T) {
	differing := Providers{Glibc: true, ICU: true}
	for file, own := range map[string]map[string]string{
		"name: db1\n": {},
		"name: db1\ntags:\n    nosync: true\n# memory\n":  {"nosync": "true"},
		"tags_x: 1\ntags:\n  noloadbalance: true\nx: y\n": {},
	} {
		tagged := SetTag(SetTag(file, Providers{ICU: true}), differing)
		var parsed struct{ Tags map[string]string }
		if err := yaml.Unmarshal([]byte(tagged), &parsed); err != nil {
			t.Fatal(err, tagged)
		}
		own[Tag], own["noloadbalance"] = "glibc and ICU", "true"
		if !maps.Equal(parsed.Tags, own) || ReadTag(tagged) != differing {
			t.Errorf("%q has the tags %v", tagged, parsed.Tags)
		}
		if got := SetTag(tagged, Providers{}); got != file || ReadTag(got).Any() {
			t.Errorf("%q became %q", file, got)
		}
	}
}

func TestBlock(t *testing.T) {
	const own = "local all postgres peer\n"
	for name, want := range map[string]string{"app": `"app"`, `a "b*`: `"a ""b*"`, "/.*": "all", "a\nb": "all"} {
		blocked := Block(Block(own, []string{"former"}), []string{name})
		if !strings.Contains(blocked, "\nhost "+want+" all all reject #") || strings.Contains(blocked, "former") {
			t.Errorf("%q: %s", name, blocked)
		}
		if got := Block(blocked, nil); got != own {
			t.Errorf("%q leaves %q", name, got)
		}
	}
}

func TestOnlyKnownLibrariesDiffer(t *testing.T) {
	own := Libraries{Glibc: "2.41", ICU: ParseICU("r-xp /usr/lib/x86_64-linux-gnu/libicui18n.so.76.1\n")}
	if got := own.Changed(Libraries{ICU: "72"}); got != (Providers{ICU: true}) || got.formatArray() != "'{i}'" {
		t.Errorf("got %v", got)
	}
}
