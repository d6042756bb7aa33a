package importer

import (
	"testing"

	"github.com/pgrun/pgrun/internal/hostcmd/importer/dump"
)

func TestSchemasAreComparedAcrossVersions(t *testing.T) {
	for _, c := range []struct{ kind, source, local, want string }{
		{"TABLE", "(\n a int,\n b text\n);", "(\n a int\n);", "the source has: b text"},
		{"TABLE", "();\nALTER TABLE ONLY s.t REPLICA IDENTITY FULL;", "();", ""},
		{"TABLE", `"json" "text" DEFAULT '"a"'`, "", `only on the source: "json" text DEFAULT '"a"'`},
		{"INDEX", "", "CREATE INDEX;", "only in the new cluster: CREATE INDEX;"},
		{"VIEW", "SELECT t.a\n FROM s.t;", "SELECT a\n FROM s.t;", ""},
		{"VIEW", "FROM s.t;", "FROM r.t;", "the source has: FROM s.t;; the new cluster has: FROM r.t;"},
		{"ACL", "GRANT " + allBefore17 + " ON t TO a;", "GRANT ALL ON t TO a;", ""},
		{"FUNCTION", "a;\nb;", "b;\na;", "its lines have another order"},
	} {
		define := func(text string) dump.Entries {
			return dump.Entries{{Type: c.kind, Schema: "s", Name: "t", Definition: text}}
		}
		if got := (keywords{"json"}).compareDumps(define(c.source), define(c.local))[c.kind+" s.t"]; got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
