//go:build integration

package upgrades

import (
	_ "embed"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/upgradelab"
	"github.com/pgrun/pgrun/integration/lab"
)

//go:embed testdata/maintainable.sql
var maintainableSchema string

// TestUpgradesLeaveAMaintainableDatabase runs a minor and a major upgrade, and then the advice that they print.
func TestUpgradesLeaveAMaintainableDatabase(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "maintainable", Extras: lab.Extras{Stage: "former"},
		Hosts: []string{"db1", "db2", "backup1"}})
	u := &upgradelab.Upgrade{Cluster: c, ClusterName: "minimum", From: "15", To: c.Postgres()}
	inventory := strings.NewReplacer("vote1", "backup1",
		"    patroni:", "    pgbackrest: {cipher_pass: !file secrets/backups}\n    patroni:",
		"  children:\n", "  children:\n    backup:\n      hosts: {backup1: {}}\n",
	).Replace(harness.ReadExample(t, "bare-minimum"))
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(inventory)))
	u.SetVersion(t, u.From)
	c.Site(t).Want(t, 0)
	u.AppSQL(t, c.Leader(t), maintainableSchema)

	t.Run("minor upgrade", func(t *testing.T) { checkMinorUpgrade(t, u) })
	u.SetVersion(t, u.To)
	t.Run("refused rehearsal", func(t *testing.T) { checkRejectedObjects(t, u) })

	const state = `SELECT (SELECT setconfig FROM pg_db_role_setting WHERE setrole = 0 AND setdatabase = 0),
  current_setting('search_path'), pg_has_role('pg_monitor', 'pg_signal_backend', 'USAGE'),
  (SELECT spcoptions FROM pg_tablespace WHERE spcname = 'pg_default')`
	const fired = "SELECT last_value, is_called FROM fired"
	before, firedBefore := u.AppSQL(t, c.Leader(t), state), u.AppSQL(t, c.Leader(t), fired)
	r := u.Run(t).Want(t, 0)
	u.LogGap(t, r)
	c.AwaitMembers(t, time.Minute)
	t.Run("what pg_dumpall omits", func(t *testing.T) {
		fixturelab.WantAnswerOnEach(t, c.Databases(), "app", state, before)
	})
	t.Run("event triggers", func(t *testing.T) { wantInApp(t, u, fired, firedBefore) })
	t.Run("statistics", func(t *testing.T) { checkStatistics(t, u, r) })
	t.Run("search path", func(t *testing.T) { checkSearchPath(t, u, r) })
	t.Run("indexes", func(t *testing.T) { checkRejectedIndexes(t, u, r) })
}

func wantInApp(t *testing.T, u *upgradelab.Upgrade, query, want string) {
	t.Helper()
	if got := u.AppSQL(t, u.Leader(t), query); got != want {
		t.Errorf("%s: %q, want %q", query, got, want)
	}
}

// findWarnings returns the warnings of a run that contain a phrase.
func findWarnings(r harness.Result, phrase string) (text string) {
	for _, e := range r.Events {
		if e.Event == "warning" && strings.Contains(e.Why, phrase) {
			text += e.Why + "\n"
		}
	}
	return text
}

var advisedSQL = regexp.MustCompile("`((?:ALTER|ANALYZE|REINDEX) [^`]*)`")

// findAdvice returns the statements that a message advises, as a script.
func findAdvice(t *testing.T, message string) (script string) {
	t.Helper()
	for _, match := range advisedSQL.FindAllStringSubmatch(message, -1) {
		script += match[1] + ";\n"
	}
	if script == "" {
		t.Fatalf("no statement is advised in %q", message)
	}
	return script
}

// offerSecurityRelease lets apt see the newest minor release of PostgreSQL 15.
const offerSecurityRelease = `cat >/etc/apt/preferences.d/newest-15 <<END
Package: postgresql-15 postgresql-client-15
Pin: release n=bookworm-security
Pin-Priority: 600

Package: *
Pin: release n=bookworm-security
Pin-Priority: -1
END
echo 'deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg]' http://deb.debian.org/debian-security \
  bookworm-security main >/etc/apt/sources.list.d/newest-15.list
apt-get update -q`

func checkMinorUpgrade(t *testing.T, u *upgradelab.Upgrade) {
	for _, h := range u.Databases() {
		harness.Exec(t, h, "sh", "-ec", offerSecurityRelease)
	}
	before := harness.SQL(t, u.Leader(t), "SHOW server_version_num")
	r := u.RollingUpgrade(t).Want(t, 0)
	u.LogGap(t, r)
	advice := findAdvice(t, findWarnings(r, "amcheck rejects"))
	after := harness.SQL(t, u.Leader(t), "SHOW server_version_num")
	rejectsChar := before < "150020" && after >= "150020"
	if !strings.Contains(advice, "numbers_withdrawn") || strings.Contains(advice, `public."Codes"`) != rejectsChar {
		t.Errorf("from %s to %s: %s", before, after, advice)
	}
	wantInApp(t, u, "SELECT is_called FROM fired", "f")
}

// checkRejectedObjects checks that many errors with one cause hide neither a table nor a setting.
func checkRejectedObjects(t *testing.T, u *upgradelab.Upgrade) {
	leader := u.Leader(t)
	u.AppSQL(t, leader, `ALTER ROLE ALL SET force_parallel_mode = off;
CREATE DATABASE broken;
\connect broken
CREATE VIEW removed AS SELECT buffers_backend FROM pg_stat_bgwriter;
SELECT format('CREATE VIEW v%s AS TABLE removed', n) FROM generate_series(1, 60) n \gexec
CREATE TABLE parent (a int, b int);
CREATE TABLE x_child (b int GENERATED ALWAYS AS (a * 2) STORED) INHERITS (parent);
CREATE TABLE x_parts (a int, b int) PARTITION BY LIST (a);
CREATE TABLE x_part (a int, b int GENERATED ALWAYS AS (a * 2) STORED);
ALTER TABLE x_parts ATTACH PARTITION x_part DEFAULT;`)
	defer u.AppSQL(t, leader, "DROP DATABASE broken")
	r := harness.Run(t, "major-upgrade.yml", "-i", u.Inventory(), "-e", "rehearse=true").Want(t, harness.ExitRefused)
	t.Log(harness.Tail(r.Stdout+r.Stderr, 5000))
	r.WantMentions(t, "view public.removed in broken", "public.x_part in broken", "errors that follow from these",
		"rejects the setting force_parallel_mode for all roles", "ALTER FUNCTION public.norm(text)")
	if strings.Contains(r.Output(), "pg_upgrade_output.d") {
		t.Error("the refusal names a file that is deleted")
	}
	u.AppSQL(t, leader, findAdvice(t, regexp.MustCompile("`ALTER ROLE ALL [^`]*`").FindString(r.Output())))
}

func checkStatistics(t *testing.T, u *upgradelab.Upgrade, r harness.Result) {
	const analyzed = `SELECT string_agg(DISTINCT tablename, ' ') FROM pg_stats
WHERE tablename IN ('people', 'all_words', 'sound', 'summary')`
	wantInApp(t, u, analyzed, "sound summary")
	// The table is too small for autovacuum.
	wantInApp(t, u, "\\connect legacy\nSELECT count(*) FROM pg_stats WHERE attname = 'legacy_column'", "1")
	advice := findAdvice(t, findWarnings(r, "ANALYZE failed"))
	wantInApp(t, u, "BEGIN;\n"+advice+analyzed+";\nROLLBACK;", "all_words people sound summary")
}

func checkSearchPath(t *testing.T, u *upgradelab.Upgrade, r harness.Result) {
	warnings := findWarnings(r, "searches only pg_catalog")
	for _, object := range []string{"index public.people_norm", "view public.summary", "object public.resemblance"} {
		if !strings.Contains(warnings, object) {
			t.Errorf("the rehearsal does not name the %s", object)
		}
	}
	if strings.Count(warnings, "\n") != 3 {
		t.Errorf("want a warning for each of three functions:\n%s", warnings)
	}
	u.AppSQL(t, u.Leader(t), findAdvice(t, warnings)+"ANALYZE; REINDEX TABLE people; REFRESH MATERIALIZED VIEW summary;")
}

func checkRejectedIndexes(t *testing.T, u *upgradelab.Upgrade, r harness.Result) {
	advice := findAdvice(t, findWarnings(r, "amcheck rejects"))
	failed := harness.Run(t, "backup-verify.yml", "-i", u.Inventory()).Want(t, 2)
	for _, message := range []string{failed.Output(), harness.Run(t, "status", "-i", u.Inventory()).Output()} {
		if got := findAdvice(t, message); !strings.Contains(got, advice) {
			t.Errorf("the restore test advises\n%sand the upgrade\n%s", got, advice)
		}
	}
	u.AppSQL(t, u.Leader(t), advice)
	harness.Run(t, "backup-verify.yml", "-i", u.Inventory()).Want(t, 0)
	if left := findWarnings(u.RollingUpgrade(t).WantUnchanged(t, len(u.Hosts)), "index"); left != "" {
		t.Error(left)
	}
}
