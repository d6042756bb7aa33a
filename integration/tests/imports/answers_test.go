//go:build integration

package imports

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgrun/pgrun/integration/internal/fixture"
	"github.com/pgrun/pgrun/integration/internal/harness"
)

// renamedMaster is the new cluster's name for the source's postgres, which is no superuser.
const renamedMaster = "source_postgres"

// answers are lines of the form "ROLE: QUESTION: ANSWER", with the source's names of roles. An error is an answer.
type answers []string

// readAnswers needs the side that is open to clients. It takes short locks, so no workload should run.
func (s server) readAnswers(t *testing.T) answers {
	t.Helper()
	text := s.run(t, readScript(t, "answers"))
	for pair := range strings.FieldsSeq(s.run(t, `SELECT rolname, datname FROM pg_roles, pg_database
WHERE NOT rolsuper AND rolname !~ '^(pg_|pgrun|rds|(pgbouncer|replicator|rewind_user)$)'
  AND datname IN ('app', 'swedish')`)) {
		role, database, _ := strings.Cut(pair, "|")
		text += fmt.Sprintf("\n%s: login to %s: %s", role, database, s.describeLogin(t, role, database))
	}
	return strings.Split(strings.ReplaceAll(text, renamedMaster, "postgres"), "\n")
}

func passwordOf(role string) string {
	switch role {
	case "app":
		return appPassword
	case "importer":
		return importerPassword
	case renamedMaster:
		return passwordOf("postgres")
	}
	return role + "-password"
}

const selectSessionSettings = `SELECT string_agg(name || '=' || setting, ' ' ORDER BY name COLLATE "C") FROM pg_settings
WHERE source IN ('global', 'database', 'user', 'database user')
  OR name IN ('TimeZone', 'DateStyle', 'search_path', 'statement_timeout', 'idle_in_transaction_session_timeout')`

// describeLogin returns the settings of a new session, or the server's reason to refuse it.
func (s server) describeLogin(t *testing.T, role, database string) (answer string) {
	t.Helper()
	config, err := pgx.ParseConfig(fmt.Sprintf("host=%s port=5432 user=%s dbname=%s", s.Address, role, database))
	harness.Must(t, err)
	config.Password = passwordOf(role)
	conn, err := pgx.ConnectConfig(t.Context(), config)
	if refusal, is := errors.AsType[*pgconn.PgError](err); is {
		return "error " + refusal.Code
	}
	harness.Must(t, err)
	defer conn.Close(t.Context())
	harness.Must(t, conn.QueryRow(t.Context(), selectSessionSettings).Scan(&answer))
	return answer
}

func (a answers) without(pattern string) answers {
	return slices.DeleteFunc(slices.Clone(a), regexp.MustCompile(pattern).MatchString)
}

// want checks that each pattern matches an answer, so that two sides cannot agree by failing alike.
func (a answers) want(t *testing.T, patterns ...string) answers {
	t.Helper()
	for _, pattern := range patterns {
		if len(a.without("^"+pattern)) == len(a) {
			t.Errorf("none of %d answers matches %s", len(a), pattern)
		}
	}
	return a
}

func wantAnswers(t *testing.T, want, got answers) {
	t.Helper()
	differences := fixture.Diff(want, got)
	slices.SortStableFunc(differences, func(a, b string) int { return strings.Compare(a[1:], b[1:]) })
	if len(differences) > 0 {
		t.Errorf("the answers have %d differences:\n%.8000s", len(differences), strings.Join(differences, "\n"))
	}
	t.Logf("compared %d answers, of which %d are no errors", len(want), len(want.without(`: error \w+$`)))
}

// wantRights checks the answers that rights.sql and access_changes.sql are about.
func (a answers) wantRights(t *testing.T) answers {
	t.Helper()
	return a.want(t, `app: SELECT .* master.my_notes .*: \(1,`, `app: SELECT master.count_notes\(\): 1`,
		`app: CREATE TABLE public.created \(\): 0`, `app: UPDATE tokens .*: 2`,
		`app: login to app: .*TimeZone=America/New_York .*idle_in_transaction_session_timeout=0`,
		`intern: login to app: error 42501`, `leaver: login to app: error 28000`,
		`report: login to app: .*Oslo .*search_path=master, public statement_timeout=0`,
		`report: CREATE SCHEMA created: 0`, `report: SELECT .* FROM stock .*: error 42501`)
}

const goodRecall = `app: SELECT has_good_recall\(\): t`
