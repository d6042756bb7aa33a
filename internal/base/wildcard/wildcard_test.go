package wildcard_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/base/wildcard"
)

func TestGlob(t *testing.T) {
	for pattern, names := range map[string]string{ // the first matches, the others do not
		"db1":        "db1 db db12 xdb1",
		"*":          "x",
		"db?":        "db1 db db12",
		"*.x*.org":   "a.x.x1.org a.x.com .org",
		"db[!12]":    "db3 db1 db2 db",
		"db[1-3a]x":  "db2x db4x dbax2 db-x",
		"db[]a]":     "db] dbb",
		"db[!]a]":    "dbb db] dba",
		"db[1":       "db[1 db1",
		"db[]":       "db[] db",
		"[a-]":       "- b",
		"*a*a*a*a*b": strings.Repeat("a", 60) + "b " + strings.Repeat("a", 60),
		"a**":        "a b",
	} {
		for i, name := range strings.Fields(names) {
			if wildcard.Match(pattern, name) != (i == 0) {
				t.Errorf("%s and %s: %v", pattern, name, i != 0)
			}
		}
	}
	if !wildcard.Match("", "") || !wildcard.Match("*", "") || wildcard.Match("?", "") {
		t.Error("an empty name is matched by an empty pattern and by * only")
	}
}
