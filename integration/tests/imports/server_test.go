//go:build integration

package imports

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/fixture"
	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// server is one side of an import, as its superuser sees it.
type server struct {
	*lab.Host
	superuser string
}

// query runs a script in the database app, even if that is barred.
func (s server) query(ctx context.Context, script string) (string, error) {
	return fixturelab.RunSQL(ctx, s.Host, "SET default_transaction_read_only = off;\n"+script,
		"-U", s.superuser, "-d", "app")
}

func (s server) run(t *testing.T, script string) string {
	t.Helper()
	out, err := s.query(t.Context(), script)
	harness.Must(t, err)
	return out
}

func readScript(t *testing.T, name string) string {
	t.Helper()
	return string(harness.ReadFile(t, filepath.Join("testdata", name+".sql")))
}

// load runs scripts of testdata.
func (s server) load(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		s.run(t, readScript(t, name))
	}
}

func (s server) compareAnswer(ctx context.Context, query, want string) error {
	got, err := s.query(ctx, query)
	if err != nil {
		return err
	}
	if got != want {
		return fmt.Errorf("%s: %s returned %q, want %q", s.Name, query, got, want)
	}
	return nil
}

func (s server) wantAnswer(t *testing.T, query, want string) {
	t.Helper()
	if err := s.compareAnswer(t.Context(), query, want); err != nil {
		t.Error(err)
	}
}

func (s server) awaitAnswer(t *testing.T, query, want string) {
	t.Helper()
	harness.Eventually(t, 30*time.Second, func(ctx context.Context) error { return s.compareAnswer(ctx, query, want) })
}

// wantNoLeftovers also looks for the slots and origins that PostgreSQL creates for the copy of each table.
func (s server) wantNoLeftovers(t *testing.T) {
	t.Helper()
	s.wantAnswer(t, `SELECT 'slot ' || slot_name FROM pg_replication_slots WHERE slot_name ~ '^pgrun_import|_sync_'
UNION ALL SELECT 'origin ' || roname FROM pg_replication_origin
UNION ALL SELECT 'subscription ' || subname FROM pg_subscription WHERE subname ~ '^pgrun'
UNION ALL SELECT 'publication ' || pubname FROM pg_publication WHERE pubname ~ '^pgrun'
UNION ALL SELECT 'schema ' || nspname FROM pg_namespace WHERE nspname ~ '^pgrun_import'
UNION ALL SELECT 'role ' || rolname FROM pg_roles WHERE rolname ~ '^pgrun_import'
UNION ALL SELECT 'identity ' || relname FROM pg_class WHERE relreplident = 'f'
  OR relname = 'tokens' AND relreplident <> 'd'`, "")
}

// dump returns the statements of the newer version's pg_dumpall, so that both sides are comparable.
func (s server) dump(t *testing.T) []string {
	t.Helper()
	return append(fixture.ParseDump(harness.Exec(t, s.Host, "sh", "-c",
		"runuser -u postgres -- /usr/lib/postgresql/$POSTGRES/bin/pg_dumpall --exclude-database=rdsadmin -U $0",
		s.superuser)), "cluster: "+s.run(t, fixture.SettingsForAllRoles))
}

// wantEqual accepts only differences that match a pattern. Each is "- DATABASE: statement", or the same with "+".
func wantEqual(t *testing.T, want, got []string, announced ...string) {
	t.Helper()
	differences := fixture.Diff(want, got)
	for _, pattern := range announced {
		differences = slices.DeleteFunc(differences, regexp.MustCompile(pattern).MatchString)
	}
	if len(differences) > 0 {
		t.Errorf("the dumps have %d differences:\n%.12000s", len(differences), strings.Join(differences, "\n"))
	}
}

// What differs between the source and its copy, as patterns for wantEqual.
const (
	ofVendor = `^- .*\baws_commons\b|^. cluster: ALTER ROLE rdsrepladmin `
	ofImport = `\bpgrun_import|: (END IF|RETURN NULL|END\$\$);$` // with the other lines of its trigger function
	ofPgrun  = `^\+ .*\b(pgrun\w*|pgbouncer|replicator|rewind_user|pg_stat_statements)\b|` +
		`^. cluster: ALTER ROLE postgres `
	// From version 16 on, CREATEROLE needs these grants.
	ofCreateRole = `^\+ cluster: GRANT \w+ TO source_postgres WITH ADMIN OPTION, INHERIT FALSE, SET FALSE;|` +
		`^. cluster: GRANT app TO source_postgres\b`
	ofBar = `: (REVOKE|GRANT) .* ON DATABASE |ALTER DATABASE \w+ SET (default_transaction_read_only|application_name)|` +
		`ALTER DATABASE \w+ SET (lock_timeout|transaction_timeout|xmloption|array_nulls) TO '(0|content|on)'|` +
		`set_config\('search_path', '', false\)` // the dump reconnects to a database that has settings
)

var (
	passwordHash = regexp.MustCompile(`PASSWORD '[^']+'`)
	masterUser   = regexp.MustCompile(`\b(ROLE|GRANT|TO|FROM) postgres\b`)
	quotedWord   = regexp.MustCompile(`"([a-z_]+)"`)
	grantor      = regexp.MustCompile(` GRANTED BY \w+|, INHERIT TRUE`)
)

// wantCopied compares the dumps of both sides. The salts of passwords differ, and so do grantors and keywords.
func wantCopied(t *testing.T, source, leader server, announced ...string) {
	t.Helper()
	normalize := func(s server) (lines []string) {
		for _, line := range s.dump(t) {
			line = grantor.ReplaceAllString(passwordHash.ReplaceAllString(line, "PASSWORD"), "")
			line = strings.Replace(line, "pg_cron WITH SCHEMA public", "pg_cron WITH SCHEMA pg_catalog", 1) // from 1.5 on
			if s == source {
				line = strings.ReplaceAll(masterUser.ReplaceAllString(line, "$1 "+renamedMaster), "rdsadmin", "postgres")
			}
			if strings.Contains(line, "ALTER ROLE "+renamedMaster) { // only an inventory can give it a password
				line = strings.Replace(line, " PASSWORD", "", 1)
			}
			lines = append(lines, quotedWord.ReplaceAllString(line, "$1"))
		}
		return lines
	}
	wantEqual(t, normalize(source), normalize(leader),
		append(announced, ofVendor, ofImport, ofPgrun, ofCreateRole, ofBar)...)
}
