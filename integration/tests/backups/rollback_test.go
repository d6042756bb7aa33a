//go:build integration

package backups

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestUndoAfterTheRestoredDataLed loses the restoring host after it has archived a timeline of the restored data.
func TestUndoAfterTheRestoredDataLed(t *testing.T) {
	t.Parallel()
	c := harness.StartAsyncCluster(t, "undo-led")
	leader := c.Leader(t)
	harness.AppSQL(t, leader, "CREATE TABLE former AS SELECT generate_series(1, 1000)")
	for _, h := range c.Databases() { // so that no replica gets the restored data
		harness.Must(t, leader.Iptables(t.Context(), "-I", "INPUT", "!", "-i", "lo", "-s", h.Address.String(), "-p", "tcp",
			"--syn", "--dport=5432", "-j", "REJECT"))
	}
	killRestoreAt(t, c, "the others follow begins", "latest=true")
	awaitSegment(t, c, c.Host("vote1"), harness.SQL(t, leader, "SELECT pg_walfile_name(pg_switch_wal()) FROM "+
		"pg_create_restore_point('end')"), 3*time.Minute)
	history := func() string {
		return harness.Exec(t, c.Host("vote1"), "runuser", "-u", "postgres", "--", "pgbackrest", "repo-get",
			"--stanza=minimum", "archive/minimum/"+c.Postgres()+"-1/00000002.history")
	}
	archived := history()
	loseMemberPermanently(t, c, leader)

	undo := []string{"restore-undo.yml", "-i", c.Inventory()}
	k := &harness.Killer{Hit: map[string]bool{}, Only: "Patroni's state of the old data in etcd ends", MaxKills: 1}
	k.RunUntilDone(t, c, undo...).Want(t, 0).WantOutput(t, "loses all that clients wrote")
	next := c.Leader(t)
	checkLeaderHasTable(t, next, "former")
	harness.Eventually(t, 2*time.Minute, func(context.Context) error {
		if harness.SQL(t, next, "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'") != "1" {
			return errors.New("the replica does not stream")
		}
		return nil
	})
	if got := history(); got != archived {
		t.Errorf("the history in the archive is %q, and was %q", got, archived)
	}
}

// TestUndoWithoutTheLeader permanently loses the restoring host, twice, while a replica lags.
func TestUndoWithoutTheLeader(t *testing.T) {
	t.Parallel()
	c := harness.StartAsyncCluster(t, "undo")
	leader, archive := c.Leader(t), c.Host("vote1")
	replicas := slices.DeleteFunc(c.Databases(), func(h *lab.Host) bool { return h.Name == leader.Name })
	undo := []string{"restore-undo.yml", "-i", c.Inventory()}

	// Without the archive, only the replica that stopped first has the rows.
	loseRestoringMember(t, c, leader, replicas[1], "streamed", "Patroni's state of the old data in etcd ends")
	harness.Exec(t, archive, "systemctl", "stop", "pgbackrest")
	wantDoneWithoutArchive(t, harness.Run(t, append(undo, "-e", "without=archive", "--output", "json")...))
	checkLeaderHasTable(t, replicas[0], "streamed")
	harness.Exec(t, archive, "systemctl", "start", "pgbackrest")
	c.Site(t).Want(t, 0)
	harness.Run(t, "backup.yml", "-i", c.Inventory()).Want(t, 0)

	// Only the archive has them.
	loseRestoringMember(t, c, replicas[0], replicas[1], "archived", "start the leader on the restored data begins")
	harness.Exec(t, archive, "systemctl", "stop", "pgbackrest")
	harness.Run(t, undo...).Want(t, harness.ExitRefused).WantOutput(t, "without=archive")
	harness.Exec(t, archive, "systemctl", "start", "pgbackrest")
	harness.Run(t, undo...).Want(t, 0)
	checkLeaderHasTable(t, replicas[1], "archived")
}

// loseRestoringMember creates a table that the lagging replica does not receive, starts a restore to just before that,
// and loses the leader at the given step.
func loseRestoringMember(t *testing.T, c *harness.Cluster, leader, lags *lab.Host, table, step string) {
	t.Helper()
	stream := []string{"INPUT", "!", "-i", "lo", "-p", "tcp", "--sport=5432", "-j", "DROP"}
	harness.Must(t, lags.Iptables(t.Context(), append([]string{"-I"}, stream...)...))
	harness.Exec(t, lags, "sed", "-i", "2i exit 1;", "/etc/pgbackrest/wal") // it would catch up from the archive
	before := harness.TimeTarget(time.Now())
	harness.AppSQL(t, leader, "CREATE TABLE "+table+" AS SELECT generate_series(1, 1000)")
	killRestoreAt(t, c, step, before)
	loseMemberPermanently(t, c, leader)
	harness.Must(t, lags.Iptables(t.Context(), append([]string{"-D"}, stream...)...))
	harness.Exec(t, lags, "sed", "-i", "2d", "/etc/pgbackrest/wal")
}

// killRestoreAt kills the controller at a step of a restore.
func killRestoreAt(t *testing.T, c *harness.Cluster, step, target string) {
	t.Helper()
	k := &harness.Killer{Hit: map[string]bool{}, Only: step}
	if r, killed := k.Run(t, true, "restore.yml", "-i", c.Inventory(), "-e", "consent=minimum", "-e",
		target); killed == "" {
		t.Fatalf("the restore finished before the kill: %s", harness.Tail(r.Stdout, 2000))
	}
}

func loseMemberPermanently(t *testing.T, c *harness.Cluster, leader *lab.Host) {
	t.Helper()
	harness.Must(t, leader.Kill(t.Context()))
	harness.WriteFile(t, c.Inventory(), strings.Replace(string(harness.ReadFile(t, c.Inventory())), leader.Name+":",
		"# "+leader.Name+":", 1))
	c.Hosts = slices.DeleteFunc(c.Hosts, func(h *lab.Host) bool { return h.Name == leader.Name })
	c.AwaitUnlocked(t)
}

func checkLeaderHasTable(t *testing.T, h *lab.Host, table string) {
	t.Helper()
	if got := harness.AppSQL(t, h, "SELECT count(*) FROM "+table+" WHERE NOT pg_is_in_recovery()"); got != "1000" {
		t.Fatalf("%s is the leader with %s rows of %s, want 1000", h.Name, got, table)
	}
	t.Logf("%s is the leader with all rows of %s", h.Name, table)
}
