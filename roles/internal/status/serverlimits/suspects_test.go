package serverlimits_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/status/logfaults"
	"github.com/pgrun/pgrun/roles/internal/status/serverlimits"
	"github.com/pgrun/pgrun/roles/internal/status/sessions"
)

// burst is some errors of role job, and the server's answer about their cause.
type burst struct {
	code          string
	count, age    int // age is in seconds
	answer, want  string
	sectionOfRole string
}

func (b burst) examine(t *testing.T) (text string) {
	severity, state, _ := strings.Cut(b.code, " ")
	at := time.Now().UTC().Add(-time.Duration(b.age) * time.Second).Format("2006-01-02 15:04:05.000 MST")
	line := fmt.Sprintf(`{"timestamp":%q,"user":"job","dbname":"app","pid":7,"error_severity":%q,"state_code":%q,`+
		`"message":"about \"s\"","hint":"REPLICA IDENTITY"}`+"\n", at, severity, state)
	h := fake.New()
	h.Put("/etc/patroni/config.yml", "postgresql: {data_dir: /data}")
	h.Put("/data/postgresql.conf", "log_destination = jsonlog")
	h.Put("/proc/7/comm", "postgres")
	h.PutBack("/data/log/postgresql.json", strings.Repeat(line, b.count), time.Now())
	h.Say(b.answer, "/usr/lib/postgresql/17/bin/psql")
	server := sessions.NewServer(newCluster("roles: ["+b.sectionOfRole+"]").Observer(t, "db1", "patroni", h))
	server.IsPrimary = true
	logged := logfaults.ReadServer(t.Context(), server.Observer, true, server.NameDataFile)
	serverlimits.ExamineSuspects(t.Context(), server, &logged, nil)
	for _, f := range logged.Findings {
		text += fmt.Sprintf("%s: %s\n", f.Code, f.String())
	}
	return strings.TrimSpace(text)
}

func TestPausedErrorsAreAFaultWhileTheirCauseStays(t *testing.T) {
	login := func(role, database string) string {
		return `{"role": {` + role + `"haspassword": true, "sessions": 1}, "database": {` + database +
			`"name": "app", "sessions": 2}}`
	}
	const free, spent, ofRole = `"limit": -1,`, `{"name": "public.s", "used": 1}`, `[{"role": "job"}]`
	const reader = "{name: job, settings: {default_transaction_read_only: on}}"
	for name, b := range map[string]burst{
		"spent":        {"ERROR 2200H", 30, 3000, spent, "sequence-exhaustion: .*30 errors.*ALTER SEQUENCE public.s.*", ""},
		"repaired":     {"ERROR 2200H", 30, 1, `{"name": "public.s"}`, "", ""},
		"no answer":    {"ERROR 2200H", 30, 1, "", "session-errors: .*", ""},
		"column":       {"ERROR 22003", 3, 600, spent, "sequence-exhaustion: .*", ""},
		"wrong data":   {"ERROR 22003", 30, 1, "{}", "", ""},
		"identity":     {"ERROR 55000", 3, 600, `{"name": "public.s"}`, "session-errors: .*IDENTITY FULL.*", ""},
		"role limit":   {"FATAL 53300", 30, 600, login(`"limit": 1,`, free), "role-connection-limit: .*", ""},
		"a mutex":      {"FATAL 53300", 5, 1, login(`"limit": 1,`, free), "", ""},
		"room again":   {"FATAL 53300", 30, 1, login(`"limit": 2,`, free), "", ""},
		"database":     {"FATAL 53300", 3, 600, login(free, `"limit": 2,`), "database-connection-limit: .*", ""},
		"closed":       {"FATAL 55000", 30, 600, login(free, `"closed": true,`), "database-closed: .*", ""},
		"NOLOGIN":      {"FATAL 28000", 30, 600, login(free, free), "login-denied: .*", ""},
		"locked out":   {"FATAL 28000", 30, 600, login(free, free), "", "{name: job, nologin: true}"},
		"dropped":      {"FATAL 28000", 30, 600, "{}", "", ""},
		"expired":      {"FATAL 28P01", 30, 600, login(`"expires": 9,`, free), "password-expired: .*", ""},
		"a typo":       {"FATAL 28P01", 30, 600, login(free, free), "", ""},
		"read-only":    {"ERROR 25006", 30, 600, ofRole, `read-only-default: .*for role "job".*RESET.*`, ""},
		"a reader":     {"ERROR 25006", 30, 600, ofRole, "", reader},
		"it writes":    {"ERROR 25006", 30, 1, ofRole, "read-only-default: .*stop the client.*", reader},
		"cluster-wide": {"ERROR 25006", 3, 1, `[{"file": "/a.conf"}]`, "read-only-default: .*all databases.*/a.conf.*", ""},
		"a SET":        {"ERROR 25006", 3, 1, `[{"isoff": true}, {"file": "/a.conf"}]`, "read-only-sessions: .*", ""},
	} {
		if got := b.examine(t); !regexp.MustCompile("^" + b.want + "$").MatchString(got) {
			t.Errorf("%s: got %q, want %q", name, got, b.want)
		}
	}
}
