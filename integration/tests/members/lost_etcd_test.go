//go:build integration

package members

import (
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestLostEtcd loses all of etcd in several ways, and follows the advice. No acknowledged row may be lost.
func TestLostEtcd(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "lostetcd", Ready: true, Hosts: []string{"db1", "db2", "db3"}})
	c.Site(t).Want(t, 0)
	c.AwaitMembers(t, time.Minute)
	l := &lostEtcdLab{Cluster: c, system: systemID(t, c.Leader(t))}
	harness.SQL(t, c.Leader(t), "create table kept (n int)")
	l.run(t, harness.ExitRefused, rebuildEtcd()...).WantOutput(t, "needs no rebuild")
	_ = t.Run("Damaged", l.damageEtcd) && t.Run("Deleted", l.deleteEtcd) && t.Run("LostHost", l.loseEtcdAndLeader)
}

type lostEtcdLab struct {
	*harness.Cluster
	system string
	rows   int // acknowledged
}

func rebuildEtcd(args ...string) []string {
	return append([]string{"rebuild-etcd.yml", "-e", "consent=test-lostetcd"}, args...)
}

// damageEtcd cuts the power of all hosts, which damages etcd. Only a replica that lacks commits has its Patroni running
// afterwards, so it would win the race for an empty etcd. pg_control shows the same checkpoint on all members.
func (l *lostEtcdLab) damageEtcd(t *testing.T) {
	leader, replicas := l.findRoles(t)
	behind, other := replicas[0], replicas[1]
	harness.SQL(t, leader, "checkpoint")
	harness.Exec(t, behind, "systemctl", "stop", "patroni")
	l.insertRows(t, leader)
	for _, h := range []*lab.Host{behind, other, leader} {
		harness.Exec(t, h, "sh", "-c", "systemctl stop etcd && "+
			"dd if=/dev/urandom of=$(ls /var/lib/etcd/*/member/snap/db) bs=4096 seek=2 count=20 conv=notrunc")
	}
	for _, h := range []*lab.Host{leader, other, behind} {
		harness.Must(t, h.Kill(t.Context()))
	}
	for _, h := range l.Hosts {
		harness.Must(t, l.Start(t.Context(), h))
	}
	status := harness.Run(t, "status", "-i", l.Inventory())
	t.Logf("status:\n%s", status.Stdout)
	codes := regexp.MustCompile(`(?m)  \[[a-z-]+\]$`).FindAllString(status.Stdout, -1)
	if len(codes) != 1 || !status.Mentions("its data is damaged") || !status.Mentions("pgrun rebuild-etcd.yml") {
		t.Errorf("status has the faults %q, want only the damage with its cure", codes)
	}
	harness.Exec(t, leader, "systemctl", "stop", "patroni")
	harness.Exec(t, other, "systemctl", "stop", "patroni")
	l.run(t, harness.ExitWouldChange, "rebuild-etcd.yml", "--check").WantOutput(t, "all members stop")

	// A reboot while etcd is empty.
	killer := harness.Killer{Hit: map[string]bool{}, Plays: []string{"read the end of each member's WAL"}}
	if r, at := killer.Run(t, true, append(rebuildEtcd(), "-i", l.Inventory())...); at == "" {
		t.Fatalf("the run was not killed:\n%s", harness.Tail(r.Stdout+r.Stderr, 4000))
	}
	harness.Must(t, behind.Kill(t.Context()))
	harness.Must(t, l.Start(t.Context(), behind))
	if _, err := behind.Exec(t.Context(), "systemctl", "start", "patroni"); err == nil {
		t.Errorf("Patroni on %s starts during the rebuild", behind.Name)
	}
	l.AwaitUnlocked(t)
	status = harness.Run(t, "status", "-i", l.Inventory())
	t.Logf("status:\n%s", status.Stdout)
	status.WantOutput(t, "the rebuild of etcd has not finished")
	l.run(t, harness.ExitRefused, "site.yml").WantOutput(t, "pgrun rebuild-etcd.yml")

	l.run(t, 0, rebuildEtcd()...).WantOutput(t, leader.Name+" is the leader, since it had the newest WAL")
	l.checkRows(t, l.Hosts...)
	harness.Exec(t, leader, "sh", "-c", "test -s /var/lib/etcd/*/member.removed-*/snap/db")
}

// deleteEtcd deletes etcd's data and pgrun's records of it under running Patronis, and one replica's data too. That
// host must not bootstrap an empty cluster under the old name.
func (l *lostEtcdLab) deleteEtcd(t *testing.T) {
	leader, replicas := l.findRoles(t)
	l.insertRows(t, leader)
	for _, h := range l.Hosts {
		harness.Exec(t, h, "sh", "-c", "systemctl stop etcd && rm -r /var/lib/etcd/* /var/lib/pgrun/etcd-*.json")
	}
	harness.Exec(t, replicas[0], "sh", "-c", "systemctl stop patroni && rm -r /var/lib/postgresql/*/*")
	l.run(t, harness.ExitRefused, "site.yml").WantOutput(t, "no member of etcd has data, but PostgreSQL on").
		WantOutput(t, "pgrun rebuild-etcd.yml")
	l.run(t, 0, rebuildEtcd()...)
	l.checkRows(t, l.Hosts...)
	l.Site(t).Want(t, 0)
	l.Site(t).WantUnchanged(t, len(l.Hosts))
}

// loseEtcdAndLeader makes a replica the leader, which must be the one that has confirmed the last commits.
func (l *lostEtcdLab) loseEtcdAndLeader(t *testing.T) {
	leader, replicas := l.findRoles(t)
	harness.Exec(t, replicas[0], "systemctl", "stop", "patroni")
	harness.SQL(t, replicas[1], "select pg_wal_replay_pause()") // it has the commits only in pg_wal
	l.insertRows(t, leader)
	for _, h := range replicas {
		harness.Exec(t, h, "sh", "-c", "systemctl stop etcd && rm -r /var/lib/etcd/*")
	}
	harness.Must(t, leader.Kill(t.Context()))
	without := "without=" + leader.Name
	l.run(t, harness.ExitRefused, rebuildEtcd()...).WantOutput(t, without)
	l.run(t, 0, rebuildEtcd("-e", without)...).WantOutput(t, replicas[1].Name+" is the leader, since it had the newest")
	l.checkRows(t, replicas...)

	// The host comes back with the old etcd, and as a primary on the old timeline.
	harness.Must(t, leader.PowerOn(t.Context())) // its boot does not finish while its etcd waits for a quorum
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		_, err := leader.Exec(ctx, "sh", "-c", "systemctl is-active etcd | grep activating")
		return err
	})
	l.insertRows(t, replicas[1])
	harness.Exec(t, leader, "sh", "-c",
		"systemctl stop etcd && mv /var/lib/etcd/*/member /var/lib/pgrun/etcd-*.json /root")
	l.run(t, 0, "site.yml")
	l.checkRows(t, l.Hosts...)
}

// TestLostEtcdHost has etcd on a host of its own, which cannot see the databases' disks. pg_wal is a link.
func TestLostEtcdHost(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "etcdhost", Ready: true, Hosts: []string{"db1", "db2", "vote1", "vote2"}})
	inventory := func(etcd string) string {
		text, _, _ := strings.Cut(quorumInventory(etcd, "db1 db2"), "    balancers:")
		return strings.NewReplacer("name: orders", "name: test-lostetcd",
			"      roles:", "      wal_dir: /var/lib/pgwal\n      roles:").Replace(text)
	}
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), inventory("vote1")))
	c.Site(t).Want(t, 0)
	l := &lostEtcdLab{Cluster: c, system: systemID(t, c.Leader(t))}
	harness.SQL(t, c.Leader(t), "create table kept (n int)")
	l.insertRows(t, c.Leader(t))

	harness.Exec(t, c.Host("vote1"), "systemctl", "stop", "etcd")
	harness.WriteFile(t, c.Inventory(), c.Here(inventory("vote2")))
	l.run(t, harness.ExitRefused, rebuildEtcd()...).WantOutput(t, "etcd is not installed on vote2")
	l.run(t, harness.ExitRefused, "site.yml").WantOutput(t, "if the old etcd is lost for good")
	for _, h := range c.Databases() {
		harness.Exec(t, h, "systemctl", "stop", "patroni")
	}
	const exitFailed = 2 // the database hosts fail for the lack of etcd
	l.run(t, exitFailed, "site.yml").WantOutput(t, "no member of etcd has data, but PostgreSQL on db")
	killer := harness.Killer{Hit: map[string]bool{}}
	for isKilled := true; isKilled; {
		r, at := killer.Run(t, true, append(rebuildEtcd(), "-i", c.Inventory())...)
		t.Logf("killed at %q", at)
		// The last kill may come when all is done.
		if isKilled = at != ""; !isKilled && !r.Mentions("needs no rebuild") {
			r.Want(t, 0)
		}
		c.AwaitUnlocked(t)
	}
	l.checkRows(t, c.Databases()...)
	l.run(t, 0, "site.yml")
}

func TestLostEtcdOfAStoppedCluster(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "etcdstopped", Ready: true, Hosts: []string{"db1", "db2", "vote1"}})
	text, _, _ := strings.Cut(quorumInventory("vote1", "db1 db2"), "    balancers:")
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t),
		strings.Replace(text, "name: orders", "name: test-lostetcd", 1)))
	c.Site(t).Want(t, 0)
	l := &lostEtcdLab{Cluster: c, system: systemID(t, c.Leader(t))}
	harness.SQL(t, c.Leader(t), "create table kept (n int)")
	l.insertRows(t, c.Leader(t))
	l.run(t, 0, "stop.yml", "-e", "consent=test-lostetcd")
	harness.Exec(t, c.Host("vote1"), "sh", "-c", "rm -r /var/lib/etcd/*/member")
	failed := harness.Run(t, "start.yml", "-i", c.Inventory())
	t.Logf("start.yml: exit %d\n%s", failed.Code, failed.Stdout)
	failed.WantOutput(t, "pgrun rebuild-etcd.yml")
	l.run(t, 0, rebuildEtcd()...)
	l.run(t, 0, "start.yml")
	l.checkRows(t, c.Databases()...)
	l.run(t, 0, "status")
}

func (l *lostEtcdLab) run(t *testing.T, code int, args ...string) harness.Result {
	t.Helper()
	r := harness.Run(t, append(args, "-i", l.Inventory())...)
	t.Logf("%s: exit %d after %.0f s\n%s", args, r.Code, r.Took.Seconds(), harness.Tail(r.Stdout+r.Stderr, 7000))
	return r.Want(t, code)
}

func (l *lostEtcdLab) findRoles(t *testing.T) (leader *lab.Host, replicas []*lab.Host) {
	t.Helper()
	l.AwaitMembers(t, time.Minute)
	leader = l.Leader(t)
	harness.AwaitAnswer(t, leader, "postgres", "select count(*) from pg_stat_replication where sync_state = 'quorum'", "2")
	return leader, slices.DeleteFunc(l.Databases(), func(h *lab.Host) bool { return h.Name == leader.Name })
}

func (l *lostEtcdLab) insertRows(t *testing.T, leader *lab.Host) {
	t.Helper()
	const rows = 95
	harness.SQL(t, leader, strings.Repeat("begin; insert into kept values (1); commit;", rows))
	l.rows += rows
}

func (l *lostEtcdLab) checkRows(t *testing.T, hosts ...*lab.Host) {
	t.Helper()
	for _, h := range hosts {
		harness.AwaitAnswer(t, h, "postgres", "select count(*) from kept", strconv.Itoa(l.rows))
		if got := systemID(t, h); got != l.system {
			t.Errorf("%s has the system identifier %s, not %s", h.Name, got, l.system)
		}
	}
	t.Logf("measured: %d members have all %d acknowledged rows", len(hosts), l.rows)
}

func systemID(t *testing.T, h *lab.Host) string {
	t.Helper()
	return harness.SQL(t, h, "select system_identifier from pg_control_system()")
}
