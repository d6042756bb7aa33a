package sessions

import (
	"strings"
	"testing"
)

func TestMaskStrings(t *testing.T) {
	for query, want := range map[string]string{
		"SELECT a\n  FROM t WHERE b = $1 AND c = $2":           "SELECT a FROM t WHERE b = $1 AND c = $2",
		"ALTER ROLE app PASSWORD 'x''§' LOGIN":                 "ALTER ROLE app PASSWORD '...' LOGIN",
		"SELECT crypt('§', salt), U&'§'":                       "SELECT crypt('...', salt), U&'...'",
		`SELECT E'x\'§', '§'`:                                  "SELECT E'...'",
		`SELECT 'x\', '§'`:                                     "SELECT '...'",
		"DO $é$ BEGIN EXECUTE $$§$$; END $é$; SELECT $$§$$, 1": "DO '...'; SELECT '...', 1",
		`SELECT "it's", '§', a$b$, $b$§$b$`:                    `SELECT "it's", '...', a$b$, '...'`,
		"SELECT -- it's §\r'§'":                                "SELECT '...'",
		"SELECT /* /* § */ it's */ '§' /*/ § */ AS größe":      "SELECT '...' AS größe",
		"SELECT \xff, '§'":                                     "SELECT \uFFFD, '...'",
	} {
		if got := maskStrings(query); got != want {
			t.Errorf("%q: got %q, want %q", query, got, want)
		}
		for end := range len(query) { // as track_activity_query_size cuts it
			if got := maskStrings(query[:end]); strings.Contains(got, "§") {
				t.Errorf("%q shows the secret: %q", query[:end], got)
			}
		}
	}
}
