//go:build integration

package failover

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/slowlab"
	"github.com/pgrun/pgrun/integration/lab"
)

func readTimeline(t *testing.T, primary *lab.Host) int64 {
	t.Helper()
	timeline, err := strconv.ParseInt(harness.SQL(t, primary, "SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)"),
		16, 64)
	harness.Must(t, err)
	return timeline
}

// TestPromotionCutShort has a member begin a timeline that neither a replica nor the archive receives. If the next
// leader took the same number, Patroni would not rewind that member.
func TestPromotionCutShort(t *testing.T) {
	t.Parallel()
	c := &cluster{Cluster: harness.StartLab(t, lab.Config{
		Name: "cutshort", Ready: true, Hosts: []string{"db1", "db2", "db3", "backup1"},
	})}
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), strings.NewReplacer(
		"name: orders", "name: "+c.Name, "members: true", "members: false",
		"{db1: {}}", "{db1: {}, db2: {}, db3: {}}", "    backup1: {ansible_host",
		"    db2: {ansible_host: 10.0.0.12}\n    db3: {ansible_host: 10.0.0.13}\n    backup1: {ansible_host",
	).Replace(slowlab.OneMemberInventory)))
	c.Site(t).Want(t, 0)
	c.LogJournalsOnFailure(t)
	w := c.prepareWriters(t).start(t)
	old, replicas := c.settle(t)
	first, second := replicas[0], replicas[1]
	harness.Exec(t, first, "systemctl", "stop", "pgrun-watch")
	heal := c.promoteUnseen(t, old, first, second)
	unseen := readTimeline(t, first)
	awaitPrimary(t, time.Minute, second)
	if begun := readTimeline(t, second); begun <= unseen {
		t.Errorf("%s has begun timeline %d, and %s timeline %d", first.Name, unseen, second.Name, begun)
	}
	w.awaitWrites(t, second)
	heal()
	harness.Exec(t, first, "systemctl", "start", "pgrun-watch")
	signalUnit(t, first, "CONT", "patroni")
	w.wantNoLoss(t)
	harness.AwaitAnswer(t, first, "postgres", "SELECT to_regclass('unseen') IS NULL", "t")
	c.wantRestorable(t, second)
	c.restartWhileSkipping(t, second, old)
}

// promoteUnseen promotes one replica, and then gives the leader key to another.
func (c *cluster) promoteUnseen(t *testing.T, old, first, second *lab.Host) (heal func()) {
	sync := strings.TrimSpace(harness.Exec(t, old, "etcdctl", "get", "--print-value-only", c.key("sync")))
	mend := filter(t, first, "OUTPUT", "-p", "tcp", "--sport", "5432", "-d", listAddresses(old, second), "-j", "REJECT",
		"--reject-with", "tcp-reset")
	harness.Exec(t, first, "chmod", "644", "/usr/bin/pgbackrest")
	harness.Exec(t, old, "patronictl", "-c", "/etc/patroni/config.yml", "switchover", "--force", "--candidate", first.Name)
	awaitPrimary(t, time.Minute, first)
	signalUnit(t, first, "STOP", "patroni")
	harness.SQL(t, first, "SET synchronous_commit = local; CREATE TABLE unseen ()")
	// The state after a promotion whose Patroni was lost before its next write to etcd.
	harness.Exec(t, second, "etcdctl", "put", c.key("sync"), sync)
	shell(t, second, fmt.Sprintf(`etcdctl put %s "$(etcdctl get --print-value-only %[1]s)"`, c.key("pgrun/term")))
	c.putLeaderKey(t, second)
	return func() {
		mend()
		harness.Exec(t, first, "chmod", "755", "/usr/bin/pgbackrest")
	}
}

// wantRestorable restores the backup from before the promotions, which has to replay past the skipped timeline.
func (c *cluster) wantRestorable(t *testing.T, leader *lab.Host) {
	harness.SQL(t, leader, "CREATE TABLE afterwards ()")
	c.AwaitArchived(t, harness.SwitchWAL(t, leader))
	c.run(t, "restore-copy.yml", "-e", "latest=true").Want(t, 0)
	harness.Exec(t, c.Host("backup1"), "runuser", "-u", "postgres", "--", "psql", "-Xh", "/var/lib/pgbackrest/copy",
		"-c", "TABLE afterwards")
	c.run(t, "restore-copy.yml", "-e", "end=true").Want(t, 0)
	c.run(t, "backup-verify.yml").Want(t, 0)
	harness.Eventually(t, time.Minute, func(context.Context) error {
		if status := c.run(t, "status"); status.Code != 0 {
			return fmt.Errorf("%s", status.Output())
		}
		return nil
	})
}

// restartWhileSkipping leaves a replica as a promotion does that is stopped before it has begun its timeline.
func (c *cluster) restartWhileSkipping(t *testing.T, leader, replica *lab.Host) {
	timeline := readTimeline(t, leader)
	history := func(timeline int64) string { return fmt.Sprintf("%s/pg_wal/%08X.history", c.dataDir(), timeline) }
	harness.Exec(t, replica, "systemctl", "stop", "pgrun-watch", "patroni")
	harness.Exec(t, replica, "cp", "--preserve", history(timeline-1), history(timeline+1))
	harness.Exec(t, replica, "systemctl", "start", "patroni")
	hold(t, 5*time.Second)
	if query(t.Context(), replica, "SELECT 1") != "" {
		t.Errorf("%s has started without its watch, so the test shows nothing", replica.Name)
	}
	harness.Exec(t, replica, "systemctl", "start", "pgrun-watch")
	c.settle(t)
}
