package memberwatch

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// The user postgres can replace a log with a symlink at any time.
func TestLogsOfTheServerAreReadAsPostgres(t *testing.T) {
	h, user := fake.New(), "nobody asked"
	h.Put("/log/today.log", "")
	h.Answer(func(c modules.Command) (string, error) {
		user = c.User
		return "the end", nil
	}, "tail")
	if text, _ := newestLog(t.Context(), h, "/log", ""); text != "the end" || user != pgusers.Superuser {
		t.Errorf("%q, read as %q", text, user)
	}
}

func TestFatalMessages(t *testing.T) {
	for name, c := range map[string]struct {
		text string
		want []string
	}{
		"Patroni's journal": {
			"2026-11-21 10:00:00.000 UTC [77] FATAL:  data directory \"/var/lib/postgresql/17/main\" has invalid permissions\n" +
				"2026-11-21 10:00:00.000 UTC [77] DETAIL:  Permissions should be u=rwx (0700) or u=rwx,g=rx (0750).\n",
			[]string{`data directory "/var/lib/postgresql/17/main" has invalid permissions`},
		},
		"CSV":  {`2026-11-21 10:00:00.000 UTC,,,77,,6740,1,,2026-11-21 10:00:00 UTC,,0,FATAL,XX000,"could not map anonymous shared memory: Cannot allocate memory",,,,` + "\n", []string{"could not map anonymous shared memory: Cannot allocate memory"}},
		"JSON": {`{"timestamp":"2026","pid":77,"error_severity":"PANIC","state_code":"53100","message":"could not write to file: No space left on device","backend_type":"startup"}` + "\n", []string{"could not write to file: No space left on device"}},
		"CSV with quotes": {`2026-11-21 10:00:00.000 UTC,,,77,,6740,1,,2026-11-21 10:00:00 UTC,,0,PANIC,42501,"could not open file ""pg_wal/0"": Permission denied",,,,` + "\n",
			[]string{`could not open file "pg_wal/0": Permission denied`}},
		"JSON with quotes": {`{"pid":77,"error_severity":"FATAL","state_code":"42501","message":"could not create missing directory \"pg_wal/archive_status\": Permission denied","backend_type":"startup"}` + "\n",
			[]string{`could not create missing directory "pg_wal/archive_status": Permission denied`}},
		"of another version":           {"FATAL:  database files are incompatible with server\n", []string{"database files are incompatible with server"}},
		"a database that is not there": {"FATAL:  database \"nowhere\" does not exist\nFATAL:  role \"nobody\" does not exist\n", nil},
		"clients":                      {"FATAL:  password authentication failed for user app\nFATAL:  the database system is starting up\n", nil},
		"each once":                    {"FATAL:  a\nFATAL:  b\nFATAL:  b\nFATAL:  c\n", []string{"b", "c"}},
	} {
		if got := ListTexts(fatalAmong(strings.Split(c.text, "\n"))); !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestLinesSince(t *testing.T) {
	written := time.Date(2026, 11, 21, 10, 0, 30, 0, time.UTC)
	for name, c := range map[string]struct{ old, recent string }{
		"text":          {"2026-11-21 10:00:00.000 UTC [7] a\n\tb\n", "2026-11-21 10:00:30.000 UTC [7] c\n\td"},
		"JSON":          {`{"timestamp":"2026-11-21 10:00:00 UTC"}` + "\n", `{"timestamp":"2026-11-21 10:00:30 UTC"}`},
		"east of UTC":   {"2026-11-21 15:30:00.000 IST,a\n", "2026-11-21 15:30:30.000 IST,b"},
		"west of UTC":   {"2026-11-21 07:00:00.000 -03 a\n", "2026-11-21 07:00:30.000 -03 b"},
		"cut in a line": {"TAL:  a\n", "2026-11-21 10:00:30 UTC b"},
		"without times": {"", "FATAL:  a"},
	} {
		if got := linesSince(c.old+c.recent, written, written.Add(-10*time.Second)); strings.Join(got, "\n") != c.recent {
			t.Errorf("%s: %q", name, got)
		}
		if got := linesSince(c.old+c.recent, written, written.Add(time.Second)); len(got) > 0 {
			t.Errorf("%s, all old: %q", name, got)
		}
	}
}
