//go:build integration

package imports

import (
	"regexp"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/fixture"
	"github.com/pgrun/pgrun/integration/internal/harness"
)

// format6 is the commit of release 0.6.0, the first one with imports.
const format6 = "bb649b7e"

// formerImport is an import that 0.6.0 has begun.
type formerImport struct {
	migration
	release harness.FormerRelease
}

// TestImportOfFormat6 takes over imports of 0.6.0, and runs the queries and repairs of CHANGELOG.md.
func TestImportOfFormat6(t *testing.T) {
	t.Parallel()
	release := harness.BuildRelease(t, format6)
	inNewLab := func(name string, do func(formerImport, *testing.T)) {
		t.Run(name, func(t *testing.T) {
			f := formerImport{startMigration(t, "import-format-6", "fixture", "db1"), release}
			f.begin(t)
			do(f, t)
			f.source.wantNoLeftovers(t)
		})
	}
	inNewLab("switchover", formerImport.switchAndRollBack)
	inNewLab("rollback", formerImport.rollBackFormerSwitchover)
	inNewLab("repair", formerImport.repairAndFinish)
}

const selectTokensIdentity = "SELECT relreplident FROM pg_class WHERE oid = 'public.tokens'::regclass"

func (f formerImport) begin(t *testing.T) {
	f.startSource17(t)
	f.source.load(t, "vectors")
	f.source.run(t, "ALTER ROLE postgres PASSWORD NULL") // the inventory of 0.6.0 has no place for it
	f.describeSingle(t, f.release.Binary())
	f.release.Run(t, f.Cluster, "site.yml")
	f.release.Run(t, f.Cluster, "import.yml", f.from(), "--extra-vars=keyless=full")
	f.source.wantAnswer(t, selectTokensIdentity, "f")
	f.leader(t).wantAnswer(t, "SELECT has_good_recall(), master.count_notes()", "f|3")
	f.source.load(t, "access_changes")
}

func (f formerImport) switchAndRollBack(t *testing.T) {
	f.changeAccessInInventory(t)
	f.repairSettings(t)
	// The inventory of 0.6.0 has another owner.
	f.accepted = []string{"--extra-vars=accept=wider-right:owner+of+database+app"}
	moved, _ := f.moveClients(t, "import-switchover.yml", f.source, f.leader(t), f.source)
	moved.want(t, goodRecall)
	f.moveClients(t, "import-undo.yml", f.leader(t), f.source)
}

// rollBackFormerSwitchover must not bring the copy's wrong rights to the source.
func (f formerImport) rollBackFormerSwitchover(t *testing.T) {
	before := f.source.readAnswers(t).wantRights(t)
	f.release.Run(t, f.Cluster, "import-switchover.yml", consent)
	for _, s := range []server{f.source, f.leader(t)} {
		s.run(t, "GRANT CREATE ON SCHEMA public TO app") // the writers need it, and 0.6.0 has lost it
	}
	w := startWorkload(t, f.routes())
	f.run(t, "import-undo.yml", consent).Want(t, 0)
	w.finish(t, "the rollback", maxOutage, atCluster, atSource)
	w.wantRows(t, f.source)
	wantAnswers(t, before, f.source.readAnswers(t))
}

func (f formerImport) repairAndFinish(t *testing.T) {
	const deploy = "BEGIN; ALTER TABLE orders ADD note text; UPDATE stock SET n = n * 100; COMMIT"
	leader := f.leader(t)
	f.source.run(t, deploy)
	leader.awaitAnswer(t, "SELECT min(n) FROM stock", "1000")
	leader.run(t, deploy)
	before := f.source.readAnswers(t).wantRights(t).want(t, goodRecall, "app: SET LOCAL ROLE archivist: 0")
	f.release.Run(t, f.Cluster, "import-switchover.yml", consent)
	leader.readAnswers(t).want(t, `app: SELECT has_good_recall\(\): f`, `app: SELECT master.count_notes\(\): 3`,
		`intern: login to app: .*timeout=61000`, `app: CREATE SCHEMA created: error`, `app: SET LOCAL ROLE archivist: error`)

	rebuild := leader.run(t, findInChangelog(t, "SELECT format('REINDEX"))
	leader.run(t, rebuild)
	f.repairOwners(t)
	f.repairRows(t)
	f.repairAccess(t)
	f.repairGroups(t)
	f.runPrinted(t, "SELECT format('GRANT %s TO", "GRANT archivist TO app WITH SET TRUE;")
	f.repairSettings(t)
	wantExit(t, f.run(t, "import-undo.yml", "-e", "ignore=schema", "--check"), harness.ExitWouldChange)
	f.run(t, "import-switchover.yml", finish, consent).Want(t, 0).
		WantMentions(t, "GRANT CONNECT ON DATABASE app TO report")
	leader.wantNoLeftovers(t)
	const notRepaired = "rds_superuser" // the changelog replaces the group by grants
	wantAnswers(t, before.without(notRepaired), leader.readAnswers(t).without(notRepaired))
}

func findInChangelog(t *testing.T, start string) string {
	t.Helper()
	return harness.FindSQL(t, "../CHANGELOG.md", start)
}

// runPrinted runs the statements that a query of the changelog prints, after which it must print none.
func (f formerImport) runPrinted(t *testing.T, start string, want ...string) {
	t.Helper()
	leader, query := f.leader(t), findInChangelog(t, start)
	printed := leader.run(t, query)
	wantLines(t, strings.Split(printed, "\n"), want...)
	leader.run(t, printed)
	leader.wantAnswer(t, query, "")
}

func wantLines(t *testing.T, got []string, want ...string) {
	t.Helper()
	if missing := fixture.Missing(want, got); len(missing) > 0 {
		t.Errorf("%q are not among:\n%s", missing, strings.Join(got, "\n"))
	}
}

// diffSides runs a query as an operator can: on the source as the role of the import.
func (f formerImport) diffSides(t *testing.T, query string) []string {
	t.Helper()
	return fixture.Diff(strings.Split(f.source.run(t, "SET ROLE importer;"+query), "\n"),
		strings.Split(f.leader(t).run(t, query), "\n"))
}

func (f formerImport) repairOwners(t *testing.T) {
	leader, query := f.leader(t), findInChangelog(t, "SELECT pg_describe_object")
	wantLines(t, strings.Split(leader.run(t, query), "\n"), "view master.my_notes", "function master.count_notes()")
	leader.run(t, findInChangelog(t, "CREATE ROLE "+renamedMaster))
	command := findInChangelog(t, "pg_dump")
	statements := harness.Exec(t, leader.Host, "runuser", "-u", "postgres", "--", "sh", "-c", command)
	leader.run(t, "BEGIN;"+statements+"COMMIT")
	leader.wantAnswer(t, query, "")
}

func (f formerImport) repairRows(t *testing.T) {
	leader, checksums := f.leader(t), findInChangelog(t, "SELECT format('SELECT %L, count")
	if found := f.diffSides(t, checksums); len(found) != 2 || !strings.HasPrefix(found[0], "- stock|") {
		t.Errorf("the checksums differ in %q, want stock", found)
	}
	suspects := leader.run(t, findInChangelog(t, "SELECT format('SELECT %L, xmin"))
	found := regexp.MustCompile(`^stock\|(\d+)\|2$`).FindStringSubmatch(suspects)
	if found == nil {
		t.Fatalf("the rows of migrations are %q, want those of stock", suspects)
	}
	leader.run(t, strings.Replace(findInChangelog(t, "UPDATE stock"), "1234", found[1], 1))
	f.source.awaitAnswer(t, checksums, leader.run(t, checksums))
}

func (f formerImport) repairAccess(t *testing.T) {
	wantLines(t, f.diffSides(t, findInChangelog(t, "SELECT DISTINCT line")),
		"+ role - in app: CONNECT", "+ role intern in app: CONNECT", "+ role leaver: rolcanlogin",
		"- role report in app: TimeZone=Europe/Oslo", "- role report in app: search_path=master, public",
		"+ role report in -: statement_timeout=7min", "- role report in app: CREATE", "+ role report: member of accountants")
	admitted := f.source.run(t, "SET ROLE importer;"+findInChangelog(t, "SELECT value FROM"))
	if !strings.Contains(admitted, "report") || strings.Contains(admitted, "intern") {
		t.Errorf("the source has admitted:\n%s", admitted)
	}
	f.leader(t).load(t, "access_changes")
	f.changeAccessInInventory(t)
}

func (f formerImport) repairGroups(t *testing.T) {
	f.runPrinted(t, "SELECT format('GRANT ALL",
		"GRANT ALL ON SCHEMA public TO app;", "GRANT CREATE ON DATABASE app TO app;")
}

func (f formerImport) repairSettings(t *testing.T) {
	leader, query := f.leader(t), findInChangelog(t, "SELECT own")
	wantLines(t, strings.Split(leader.run(t, query), "\n"), "idle_in_transaction_session_timeout=61s|61s")
	f.setHiddenSettings(t)
	f.Site(t).Want(t, 0)
	wantLines(t, strings.Split(leader.run(t, query), "\n"),
		"idle_in_transaction_session_timeout=61s|0", "TimeZone=Asia/Tokyo|America/New_York")
}
