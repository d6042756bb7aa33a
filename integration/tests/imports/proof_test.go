//go:build integration

package imports

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

const withoutSource = "--extra-vars=ignore=source"

// TestImportProof stalls a copy, changes it behind the subscription's back, and loses its source.
func TestImportProof(t *testing.T) {
	t.Parallel()
	m := startMigration(t, "import-proof", "former", "db1")
	runSteps(t, m.listProofSteps()...)
}

func (m migration) listProofSteps() []step {
	return []step{{"built", m.buildForProof}, {"stalled", m.stallFirstCopy}, {"migration", m.repeatMigration},
		{"writes", m.writeToCopy}, {"generated", m.replaceGenerator}, {"failing", m.failSubscription},
		{"rollback", m.writeToBarredSource}, {"incomplete", m.abandonIncomplete}, {"gone", m.openWithoutSource}}
}

func (m migration) buildForProof(t *testing.T) {
	m.startSource(t, "max_prepared_transactions = 2")
	m.source.load(t, "small", "proof")
	m.source.run(t, "REVOKE pg_read_all_data FROM rds_superuser")
	m.writeSecret(t, "app", appPassword)
	m.writeSecret(t, "importer", importerPassword)
	single := regexp.MustCompile(`(,|\n +) db[23]: \{.*?\}`).ReplaceAllString(threeMembers, "")
	harness.Must(t, m.Describe(t.Context(), harness.Binary(t), strings.ReplaceAll(single, "db1", m.Databases()[0].Name)))
	m.Site(t).Want(t, 0)
}

// expect runs a command, and checks its exit code and its output.
func (m migration) expect(t *testing.T, code int, command []string, texts ...string) harness.Result {
	t.Helper()
	r := m.run(t, command[0], command[1:]...)
	t.Log(r.Stdout + r.Stderr)
	return r.Want(t, code).WantMentions(t, texts...)
}

// awaitFault waits until status has a text. It must not suggest the plain switchover then.
func (m migration) awaitFault(t *testing.T, text string, more ...string) {
	t.Helper()
	var r harness.Result
	harness.Eventually(t, 2*time.Minute, func(context.Context) error {
		if r = m.run(t, "status"); !r.Mentions(text) {
			return fmt.Errorf("status lacks %q:\n%s", text, r.Stdout+r.Stderr)
		}
		return nil
	})
	t.Log(r.Stdout + r.Stderr)
	if r.Want(t, harness.ExitRefused).WantMentions(t, more...); strings.Contains(r.Output(), "to move the clients") {
		t.Error("status suggests the switchover")
	}
}

func (m migration) stallFirstCopy(t *testing.T) {
	const holder = " FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
	harness.Exec(t, m.source.Host, "systemd-run", "--uid=postgres", "psql", "-U", "rdsadmin", "-d", "postgres",
		"-c", "SELECT txid_current(), pg_sleep(600)")
	m.source.awaitAnswer(t, "SELECT count(*)"+holder, "1")
	pid := m.source.run(t, "SELECT pid"+holder)
	named := "the transaction of pid " + pid + " (role rdsadmin, database postgres, open for at least"
	run := harness.Start(t.Context(), t, m.args("import.yml", m.from(), keyless, "--output=json",
		"-e", "accept=setting:max_prepared_transactions,refresh:app:public.totals")...)
	m.awaitFault(t, named, "pg_terminate_backend("+pid+")")
	m.source.run(t, "BEGIN; SELECT txid_current(); PREPARE TRANSACTION 'left'; SELECT pg_terminate_backend("+pid+")")
	m.awaitFault(t, "the prepared transaction 'left' (role rdsadmin, database app", "ROLLBACK PREPARED 'left'")
	m.source.run(t, "ROLLBACK PREPARED 'left'")
	run.Wait(t).Want(t, 0).WantMentions(t, "held up by "+named)
	m.source.run(t, "UPDATE orders SET changes = 1; TRUNCATE visits")
	m.leader(t).awaitAnswer(t, "SELECT count(*) FROM visits", "0")
	m.expect(t, harness.ExitWouldChange, []string{"import-switchover.yml", "--check"}, "is still valid")
}

// repeatMigration runs a migration's UPDATE on both sides, so that the copy gets it twice.
func (m migration) repeatMigration(t *testing.T) {
	const script = "ALTER TABLE orders ADD note text; UPDATE stock SET n = n * 100"
	const named = "public.stock (key (id)=(7) differs in n)"
	m.source.run(t, script)
	m.leader(t).awaitAnswer(t, "SELECT n FROM stock", "1000")
	m.leader(t).run(t, script)
	m.expect(t, harness.ExitRefused, []string{"import-switchover.yml", consent}, named)
	m.awaitFault(t, named, "recopy=true")
	m.expect(t, 0, []string{"import.yml", "-e", "recopy=true"})
	m.leader(t).wantAnswer(t, "SELECT n FROM stock", "1000")
	m.expect(t, 0, []string{"status"}, "to move the clients")
}

func (m migration) writeToCopy(t *testing.T) {
	for script, named := range map[string]string{
		"TRUNCATE stock": "key (id)=(7) is missing on the new cluster",
		"SET session_replication_role = replica; SET ROLE app; INSERT INTO events VALUES (5)": "public.events_rest " +
			"(key (id)=(5) is missing on the source)",
	} {
		m.leader(t).run(t, script)
		m.expect(t, harness.ExitRefused, []string{"import-switchover.yml", consent}, named)
		m.expect(t, 0, []string{"import.yml", "-e", "recopy=true"})
	}
}

func (m migration) replaceGenerator(t *testing.T) {
	for _, side := range []server{m.source, m.leader(t)} {
		side.run(t, "CREATE OR REPLACE FUNCTION gross(n integer) RETURNS integer IMMUTABLE RETURN n * 3")
	}
	m.source.run(t, "UPDATE prices SET label = 'new'")
	m.expect(t, harness.ExitRefused, []string{"import.yml", "-e", "recopy=true"}, "differs in gross", "SET net = net")
	m.awaitFault(t, "differs in gross", "SET net = net")
	m.source.run(t, "UPDATE prices SET net = net")
	m.expect(t, 0, []string{"import.yml"})
}

func (m migration) failSubscription(t *testing.T) {
	const create = "SET ROLE app; CREATE TABLE late (id integer PRIMARY KEY);"
	m.source.run(t, create+"INSERT INTO late VALUES (-1)")
	m.leader(t).run(t, create+"ALTER TABLE late ADD CONSTRAINT positive CHECK (id > 0)")
	m.expect(t, 2, []string{"import.yml", "-e", "ignore=schema"}, "cannot copy the table late", "violates check")
	m.awaitFault(t, "cannot copy the table late", "violates check")
	m.leader(t).run(t, "ALTER TABLE late DROP CONSTRAINT positive")
}

func (m migration) writeToBarredSource(t *testing.T) {
	const triggers = "SELECT count(*) FROM pg_trigger WHERE tgname = 'pgrun_import'"
	m.expect(t, 0, []string{"import-switchover.yml", consent})
	m.leader(t).wantAnswer(t, triggers, "0")
	m.source.run(t, "UPDATE stock SET n = 0")
	m.expect(t, harness.ExitRefused, []string{"import-undo.yml", consent}, "public.stock (UPDATE by rdsadmin)")
	const overwritten = "--extra-vars=ignore=writes"
	m.expect(t, harness.ExitRefused, []string{"import-undo.yml", overwritten, consent}, "key (id)=(7) differs in n")
	m.awaitFault(t, "key (id)=(7) differs in n", "import-undo.yml")
	m.expect(t, 0, []string{"import-undo.yml", "-e", "recopy=true", overwritten, consent})
	m.source.wantAnswer(t, "SELECT n FROM stock", "1000")
	m.source.wantAnswer(t, triggers, "0")
}

// cutOffSource has the source's firewall drop or reject its clients, until the returned function is called.
func (m migration) cutOffSource(t *testing.T, verdict string) (restore func()) {
	harness.Exec(t, m.source.Host, "apt-get", "install", "-y", "nftables")
	harness.Exec(t, m.source.Host, "nft", "add table ip gone; "+
		"add chain ip gone in { type filter hook input priority 0; }; add rule ip gone in tcp dport 5432 "+verdict)
	m.source.run(t, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'importer'")
	return func() { harness.Exec(t, m.source.Host, "nft", "delete table ip gone") }
}

// abandonIncomplete loses the source while a later table waits for its copy.
func (m migration) abandonIncomplete(t *testing.T) {
	m.expect(t, 0, []string{"import.yml", consent})
	for _, side := range []server{m.source, m.leader(t)} {
		side.run(t, "SET ROLE app; CREATE TABLE later (id integer PRIMARY KEY)")
	}
	m.source.run(t, "BEGIN; SELECT txid_current(); PREPARE TRANSACTION 'left'")
	run := harness.Start(t.Context(), t, m.args("import.yml")...)
	m.awaitFault(t, "the prepared transaction 'left'")
	harness.Must(t, run.Cmd.Process.Kill())
	run.Wait(t)
	restore := m.cutOffSource(t, "drop")
	m.awaitFault(t, "abandon the incomplete copy")
	m.expect(t, 2, []string{"import-switchover.yml", consent}, "ignore=source")
	open := []string{"import-switchover.yml", withoutSource, consent}
	m.expect(t, harness.ExitRefused, open, "lacks rows of public.later", "import-undo.yml")
	m.expect(t, 0, []string{"import-undo.yml", withoutSource, consent}, "Should it come back")
	m.expect(t, harness.ExitRefused, open, "lacks rows of public.later")
	restore()
	m.source.run(t, "ROLLBACK PREPARED 'left'")
	m.expect(t, 0, []string{"import-undo.yml", consent})
	m.source.wantNoLeftovers(t)
}

// copyUnattended lets the first copy end after its controller has gone.
func (m migration) copyUnattended(t *testing.T) {
	awaitUnit := func(want string) {
		harness.Eventually(t, 3*time.Minute, func(context.Context) error {
			state := harness.Exec(t, m.Databases()[0], "systemctl", "show", "--value", "-pActiveState", "pgrun-import")
			if strings.TrimSpace(state) != want {
				return fmt.Errorf("the unit is %s", state)
			}
			return nil
		})
	}
	run := harness.Start(t.Context(), t, m.args("import.yml", consent)...)
	awaitUnit("activating")
	harness.Must(t, run.Cmd.Process.Kill())
	run.Wait(t)
	awaitUnit("inactive")
	m.expect(t, 0, []string{"status"}, "join or continue")
}

func (m migration) openWithoutSource(t *testing.T) {
	m.copyUnattended(t)
	open := []string{"import-switchover.yml", withoutSource, consent}
	m.expect(t, harness.ExitRefused, open, "a second primary")
	m.source.run(t, "INSERT INTO counted SELECT FROM generate_series(1, 500); SELECT setval('invoices', 900)")
	m.leader(t).awaitAnswer(t, "SELECT count(*) FROM counted", "500")
	restore := m.cutOffSource(t, "reject with tcp reset")
	m.awaitFault(t, "accept the copy as it is")
	m.expect(t, 2, []string{"import.yml"}, "import-switchover.yml -e ignore=source")
	lacks := []string{"its last applied change", "public.sessions", "public.totals", "large objects", "public.invoices",
		"If it comes back"}
	m.expect(t, harness.ExitWouldChange, append(open, "--check"), lacks...)
	m.expect(t, 0, open, append(lacks, "counted_small_seq")...)
	client := m.routes()
	client.psqlHost, client.clients = m.source.Host, client.members
	client.write(t, "INSERT INTO counted DEFAULT VALUES; INSERT INTO marked DEFAULT VALUES")
	m.leader(t).wantAnswer(t, "SELECT counted, nextval('invoices') FROM counted ORDER BY id DESC LIMIT 1",
		"(1000501,32526,1000501,-2001001,1000501,550)|1000002")
	m.expect(t, 0, []string{"status"})
	restore()
	m.expect(t, 0, []string{"import-switchover.yml", finish, consent})
	m.source.wantNoLeftovers(t)
	m.leader(t).wantNoLeftovers(t)
}
