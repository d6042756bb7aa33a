//go:build integration

package failover

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const program = "/usr/libexec/pgrun/pgrun"

// TestFailoverRaces forces the races in which Patroni alone loses acknowledged commits. The watches are stopped, so
// that only the proof and the guards of pg_ctl and pg_rewind protect the rows.
func TestFailoverRaces(t *testing.T) {
	c := startMembers(t, "races", "trixie", 3)
	for _, h := range c.Hosts {
		harness.Exec(t, h, "systemctl", "stop", "pgrun-watch")
	}
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"a voter goes on confirming", func(t *testing.T) { c.raceWithVoter(t, func(*lab.Host) {}).wantNoLoss(t) }},
		{"a frozen leader wakes and takes the key", c.wakeLeader},
		{"a replica that is behind finds an empty etcd first", c.raceForEmptyEtcd},
		{"without the proof, status reports the loss", c.loseCommits},
		{"failover.yml promotes a replica that Patroni does not", c.forceFailover},
	} {
		if !t.Run(step.name, func(t *testing.T) { c.LogJournalsOnFailure(t); step.run(t) }) {
			return
		}
	}
}

// raceWithVoter has one replica win the election, while the other still confirms the commits of the old leader.
func (c *cluster) raceWithVoter(t *testing.T, prepare func(winner *lab.Host)) *writers {
	w := c.prepareWriters(t)
	old, replicas := c.settle(t)
	winner, voter := replicas[0], replicas[1]
	prepare(winner)
	signalUnit(t, old, "STOP", "patroni")
	signalUnit(t, voter, "STOP", "patroni")
	heal := filter(t, old, "OUTPUT", "-p", "tcp", "--sport", "5432", "-d", winner.Address.String(), "-j", "DROP")
	w.start(t).awaitWrites(t, old)
	hold(t, time.Second)
	// The state after an election whose comparison of positions came before those writes.
	c.putLeaderKey(t, winner)
	hold(t, 4*time.Second)
	signalUnit(t, voter, "CONT", "patroni")
	awaitPrimary(t, time.Minute, replicas...)
	heal()
	signalUnit(t, old, "CONT", "patroni")
	return w
}

// raceForEmptyEtcd is what follows if somebody replaces etcd without rebuild-etcd.yml.
func (c *cluster) raceForEmptyEtcd(t *testing.T) {
	w := c.prepareWriters(t).start(t)
	old, replicas := c.settle(t)
	behind := replicas[0]
	harness.Exec(t, behind, "systemctl", "stop", "patroni")
	w.awaitWrites(t, old)
	hold(t, time.Second)
	harness.Exec(t, old, "systemctl", "stop", "patroni")
	harness.Exec(t, replicas[1], "systemctl", "stop", "patroni")
	harness.Exec(t, old, "etcdctl", "del", "--prefix", c.key(""))
	started := time.Now()
	harness.Exec(t, behind, "systemctl", "start", "patroni")
	awaitLog(t, behind, started, "only 1 of 3 members have reported their WAL position")
	harness.Exec(t, old, "systemctl", "start", "patroni")
	harness.Exec(t, replicas[1], "systemctl", "start", "patroni")
	w.wantNoLoss(t)
}

// forceFailover stops the leader while it commits alone. Its key is then free, and no replica may take it.
func (c *cluster) forceFailover(t *testing.T) {
	leader, replicas := c.settle(t)
	for _, h := range replicas {
		harness.Exec(t, h, "systemctl", "stop", "patroni")
	}
	shell(t, leader, "runuser -u postgres -- psql -c 'CREATE TABLE alone ()'") // returns once no replica is synchronous
	harness.Exec(t, leader, "systemctl", "stop", "patroni")
	defer harness.Exec(t, leader, "systemctl", "start", "patroni")
	for _, h := range replicas {
		harness.Exec(t, h, "systemctl", "start", "patroni")
	}
	hold(t, 15*time.Second)
	args := []string{"failover.yml", "-e", "from=" + leader.Name, "-e", "consent=" + c.Name}
	c.run(t, args...).WantMentions(t, "no replica is known to have every commit of "+leader.Name)
	t.Log(c.run(t, append(args, "-e", "force=true")...).Want(t, 0).Stdout)
	awaitPrimary(t, time.Second, replicas...)
}

// loseCommits shows that the race is real, and what an operator sees if commits are lost.
func (c *cluster) loseCommits(t *testing.T) {
	var unguarded *lab.Host
	w := c.raceWithVoter(t, func(winner *lab.Host) {
		unguarded = winner
		harness.Exec(t, winner, "chmod", "644", program)
	})
	if w.countLost(t) == 0 {
		t.Fatal("no row is lost without the proof, so the race was not forced")
	}
	harness.Exec(t, unguarded, "chmod", "755", program)
	c.Site(t)
	status := c.run(t, "status")
	t.Log(status.Stdout)
	first := regexp.MustCompile(`\[[a-z-]+\]`).FindString(status.Stdout)
	if status.Code == 0 || first != "[commits-lost]" {
		t.Fatalf("status exits with %d, and its first fault is %q", status.Code, first)
	}
	for _, h := range c.Hosts {
		kept := shell(t, h, "find /var/lib/postgresql -name COMMITS-LOST -printf '%h\\n'")
		for directory := range strings.FieldsSeq(kept) {
			status.WantMentions(t, "rm -r "+directory)
			shell(t, h, fmt.Sprintf("cd %s; /usr/lib/postgresql/%s/bin/pg_waldump $(ls 0* | head -n 1) "+
				"$(ls 0* | tail -n 1) | grep -q 'desc: COMMIT'; rm -r %[1]s", directory, c.Postgres()))
		}
	}
	harness.Eventually(t, time.Minute, func(context.Context) error {
		if status := c.run(t, "status"); status.Code != 0 {
			return fmt.Errorf("%s", status.Output())
		}
		return nil
	})
}

// wakeLeader has a frozen leader wake with a stale cache, at a moment when the leader key is missing.
func (c *cluster) wakeLeader(t *testing.T) {
	w := c.prepareWriters(t).start(t)
	old, replicas := c.settle(t)
	// Patroni's open connections stay silent after the freeze, so that its cache is stale. New ones get through.
	ports := shell(t, old, `ss -Htnp dport = :2379 | awk '/patroni/ {sub(/.*:/, "", $4); print $4}'`)
	signalUnit(t, old, "STOP", "patroni")
	for port := range strings.FieldsSeq(ports) {
		filter(t, old, "INPUT", "-p", "tcp", "--sport", "2379", "--dport", port, "-j", "DROP")
	}
	shell(t, old, "pkill -STOP -u postgres -x postgres")
	harness.Exec(t, replicas[0], "etcdctl", "del", c.key("leader"))
	successor := awaitPrimary(t, time.Minute, replicas...)
	w.awaitWrites(t, successor)
	hold(t, 2*time.Second)

	for _, h := range replicas {
		signalUnit(t, h, "STOP", "patroni")
	}
	harness.Exec(t, successor, "etcdctl", "del", c.key("leader"))
	// Whether the stale Patroni recreates the key depends on the etcd member that it uses, so the test does.
	shell(t, successor, fmt.Sprintf("etcdctl put --lease=$(etcdctl lease grant 20 | cut -d ' ' -f 2) %s %s",
		c.key("leader"), old.Name))
	woken := time.Now()
	shell(t, old, "pkill -CONT -u postgres -x postgres")
	signalUnit(t, old, "CONT", "patroni")
	awaitLog(t, old, woken, "stopping PostgreSQL: the promotion of "+successor.Name+" has ended its timeline")
	for _, h := range replicas {
		signalUnit(t, h, "CONT", "patroni")
	}
	harness.Must(t, old.Iptables(t.Context(), "--flush"))
	w.wantNoLoss(t)
}
