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

// TestImportLosesItsLeader kills the leader within a switchover, and twice right after one that its replicas lack.
func TestImportLosesItsLeader(t *testing.T) {
	t.Parallel()
	m := startMigration(t, "import-leader", "former", "db1", "db2", "db3")
	runSteps(t, step{"built", m.buildAsynchronous}, step{"within", m.killLeaderInHandover},
		step{"source", m.chooseSource}, step{"cluster", m.chooseCluster})
}

func (m migration) buildAsynchronous(t *testing.T) {
	m.buildSmall(t)
	m.RewriteInventory(t, "rto: fast", "rto: fast\n      synchronous_mode: \"off\"")
	m.Site(t).Want(t, 0)
}

// switchWith runs a switchover, and calls do while the source is about to be barred.
func (m migration) switchWith(t *testing.T, do func()) harness.Result {
	m.source.run(t, `CREATE OR REPLACE FUNCTION pgrun_import.hold() RETURNS trigger LANGUAGE plpgsql
  AS 'BEGIN PERFORM pg_sleep(120); RETURN NULL; EXCEPTION WHEN query_canceled THEN RETURN NULL; END';
ALTER FUNCTION pgrun_import.hold OWNER TO importer;
CREATE OR REPLACE TRIGGER hold AFTER INSERT ON pgrun_import.facts FOR EACH ROW
  WHEN (new.name = 'setting application_name') EXECUTE FUNCTION pgrun_import.hold()`)
	run := harness.Start(t.Context(), t, m.args("import-switchover.yml", consent)...)
	const held = " FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
	harness.Eventually(t, 2*time.Minute, func(ctx context.Context) error {
		return m.source.compareAnswer(ctx, "SELECT count(*)"+held, "1")
	})
	do()
	m.source.run(t, "SELECT pg_cancel_backend(pid)"+held)
	return run.Wait(t)
}

func (m migration) failOver(t *testing.T) {
	former := m.Leader(t)
	harness.Must(t, former.Kill(t.Context()))
	m.awaitFailover(t, former)
	harness.Must(t, m.Start(t.Context(), former))
	m.AwaitMembers(t, 2*time.Minute)
}

// importWithoutReplica checks that a dead host is not taken for one that has left the inventory.
func (m migration) importWithoutReplica(t *testing.T) {
	replica := m.Databases()[0]
	if replica == m.Leader(t) {
		replica = m.Databases()[1]
	}
	harness.Must(t, replica.Kill(t.Context()))
	done := m.run(t, "import.yml", "-e", "recopy=true").Want(t, 0)
	if t.Log(done.Stdout); strings.Contains(done.Output(), "the inventory does not have") {
		t.Error("the diagnosis blames the inventory")
	}
	harness.Must(t, m.Start(t.Context(), replica))
	m.AwaitMembers(t, 2*time.Minute)
}

// killLeaderInHandover leaves the source barred. The next switchover must open it first.
func (m migration) killLeaderInHandover(t *testing.T) {
	m.run(t, "import.yml", m.from(), keyless).Want(t, 0)
	m.importWithoutReplica(t)
	if m.switchWith(t, func() { m.failOver(t) }).Code == 0 {
		t.Error("the run that lost its leader has not failed")
	}
	m.run(t, "status").Want(t, harness.ExitRefused).WantMentions(t, "import-unfinished", "import-switchover.yml")
}

// loseSwitchover keeps the switchover from the replicas, with the last row that the source acknowledges.
func (m migration) loseSwitchover(t *testing.T) {
	m.switchWith(t, func() {
		harness.Exec(t, m.Leader(t), "nft", fmt.Sprintf("add table ip lag; "+
			"add chain ip lag out { type filter hook output priority 0; }; "+
			"add rule ip lag out oif != lo tcp sport 5432 ip daddr != %s drop", m.source.Address))
		m.routes().write(t, "INSERT INTO orders (changes) VALUES (-1)")
	})
	m.failOver(t)
	m.run(t, "status").WantMentions(t, "can write no", "can read no")
	for _, args := range [][]string{{"status"}, {"import-switchover.yml", consent}, {"import-undo.yml", consent},
		{"import-switchover.yml", finish, consent}} {
		m.run(t, args[0], args[1:]...).Want(t, harness.ExitRefused).
			WantMentions(t, "sides block connections", "-e ignore=rows", "-e ignore=source")
	}
}

func (m migration) chooseSource(t *testing.T) {
	m.loseSwitchover(t)
	m.run(t, "import-undo.yml", "-e", "ignore=rows", consent).Want(t, 0)
	m.routes().write(t, "INSERT INTO orders (changes) VALUES (-1)")
	m.source.wantAnswer(t, "SELECT count(*) FROM orders WHERE changes = -1", "2")
	m.source.wantNoLeftovers(t)
}

func (m migration) chooseCluster(t *testing.T) {
	m.run(t, "import.yml", consent).Want(t, 0)
	m.loseSwitchover(t)
	m.run(t, "import-switchover.yml", "-e", "ignore=source", consent).Want(t, 0)
	m.routes().write(t, "UPDATE orders SET changes = -2 WHERE id = 1")
	m.leader(t).wantAnswer(t, "SELECT changes FROM orders WHERE id = 1", "-2")
	m.run(t, "import-switchover.yml", finish, consent).Want(t, 0)
	m.source.wantNoLeftovers(t)
	m.leader(t).wantNoLeftovers(t)
	m.acceptLostCommits(t)
	m.CheckHealthy(t)
}

// acceptLostCommits follows the advice about the switchovers that this test has kept from the replicas.
func (m migration) acceptLostCommits(t *testing.T) {
	status := m.run(t, "status").Want(t, harness.ExitRefused).WantMentions(t, "[commits-lost]")
	advised := regexp.MustCompile(`run on (\w+):\s+sudo (rm -r \S+)`)
	for _, found := range advised.FindAllStringSubmatch(status.Stdout, -1) {
		harness.Exec(t, m.Host(found[1]), "sh", "-c", found[2])
	}
}
