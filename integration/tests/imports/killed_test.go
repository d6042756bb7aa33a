//go:build integration

package imports

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/slowlab"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestImportKilled kills the controller at every step of an import, its switchover, its rollback and its end. It also
// kills the cluster's leader and the source during the copy.
func TestImportKilled(t *testing.T) {
	t.Parallel()
	m := startMigration(t, "import-killed", "former", "db1", "db2", "db3")
	runSteps(t,
		step{"built", m.buildSmall}, step{"copy", m.killCopy}, step{"switchover", m.killSwitchover},
		step{"rollback", m.killRollback}, step{"servers", m.killServers}, step{"finish", m.killFinish},
	)
}

func (m migration) killAtEachPoint(t *testing.T, playbook string, more ...string) {
	t.Helper()
	k := &harness.Killer{Hit: map[string]bool{}, MaxKills: 60}
	k.RunUntilDone(t, m.Cluster, m.args(playbook, more...)...).Want(t, 0)
	if len(k.Hit) < 4 || len(k.Hit) == k.MaxKills {
		t.Errorf("%s was killed %d times", playbook, len(k.Hit))
	}
}

func (m migration) killCopy(t *testing.T) {
	r := m.routes()
	r.clients = r.source // the cluster is not closed yet
	w := startWorkload(t, r)
	m.killAtEachPoint(t, "import.yml", m.from(), keyless)
	w.finish(t, "killed imports", harness.SwitchoverGap, atSource)
	w.wantRows(t, m.source, m.leader(t))
}

func (m migration) killSwitchover(t *testing.T) {
	w := startWorkload(t, m.routes())
	m.routes().write(t, changeUnreplicated)
	m.killAtEachPoint(t, "import-switchover.yml", consent)
	w.finish(t, "killed switchovers", maxOutage, atSource, atCluster)
	w.wantRows(t, m.leader(t), m.source)
	wantCopied(t, m.source, m.leader(t), ofWorkload)
}

func (m migration) killRollback(t *testing.T) {
	w := startWorkload(t, m.routes())
	m.routes().write(t, changeUnreplicated)
	m.killAtEachPoint(t, "import-undo.yml", consent)
	w.finish(t, "killed rollbacks", maxOutage, atCluster, atSource)
	w.wantRows(t, m.source)
	wantCopied(t, m.source, m.leader(t), ofWorkload, ofStaleCopy)
	m.source.wantNoLeftovers(t)
}

// killServers slows the source down, so that both faults hit the copy of a table.
func (m migration) killServers(t *testing.T) {
	const isCopying = `SELECT count(*) FROM pg_stat_progress_copy
WHERE relid = to_regclass('ballast') AND tuples_processed > 0`
	m.routes().write(t, `CREATE TABLE ballast (id integer PRIMARY KEY, filler text);
INSERT INTO ballast SELECT n, repeat('x', 20000) FROM generate_series(1, 2000) n`)
	w, former := startWorkload(t, m.routes()), m.leader(t)
	lift := slowlab.LimitRate(t, m.source.Host, 5432, 2<<20)
	run := harness.Start(t.Context(), t, m.args("import.yml", m.from(), keyless, consent)...)
	former.awaitAnswer(t, isCopying, "1")
	harness.Must(t, former.Kill(t.Context()))
	m.awaitFailover(t, former.Host)
	m.leader(t).awaitAnswer(t, isCopying, "1")
	harness.Exec(t, m.source.Host, "systemctl", "kill", "--signal=KILL", "rds")
	lift()
	harness.Must(t, m.Start(t.Context(), former.Host))
	if run.Wait(t).Code == 0 {
		t.Error("the run that lost its leader has not failed")
	}
	m.AwaitMembers(t, time.Minute)
	m.run(t, "import.yml").Want(t, 0)
	m.run(t, "import-switchover.yml", consent).Want(t, 0)
	w.finish(t, "a failover, a crash of the source, and a switchover", maxOutage, atSource, atCluster)
	w.wantRows(t, m.leader(t), m.source)
	wantCopied(t, m.source, m.leader(t), ofWorkload)
}

func (m migration) awaitFailover(t *testing.T, former *lab.Host) {
	t.Helper()
	harness.Eventually(t, time.Minute, func(context.Context) error {
		if m.Leader(t) == former {
			return errors.New(former.Name + " is still the leader")
		}
		return nil
	})
}

func (m migration) killFinish(t *testing.T) {
	w := startWorkload(t, m.routes())
	m.killAtEachPoint(t, "import-switchover.yml", finish, consent)
	w.finish(t, "killed ends", harness.SwitchoverGap, atCluster)
	w.wantRows(t, m.leader(t))
	m.source.wantNoLeftovers(t)
	for _, h := range m.Databases() {
		member := server{h, "postgres"}
		member.awaitAnswer(t, "SELECT count(*) FROM pg_replication_slots WHERE slot_type = 'logical'", "0")
		member.wantNoLeftovers(t)
	}
	m.wantNoChange(t, "site.yml")
	m.CheckHealthy(t)
}
