//go:build integration

package failover

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// scene is a whole cluster with its clients, just before a fault.
type scene struct {
	*writers
	leader   *lab.Host
	replicas []*lab.Host
	began    time.Time
}

// TestWatch has the leader fail in each way that the watch judges, and in ways that it must leave alone. It needs root,
// for a loop device.
func TestWatch(t *testing.T) {
	c := startWithLoopDevice(t, "watch")
	c.Site(t).WantUnchanged(t, len(c.Hosts))
	for _, step := range []struct {
		name       string
		fault      func(*testing.T, scene)
		gap        time.Duration
		isReplaced bool
	}{
		{"etcd's leader is moved away", moveEtcdLeaderToLeader, harness.UndisturbedGap, false},
		{"Patroni killed", killPatroni, harness.UndisturbedGap, false},
		{"cuts of one second", cutBriefly, 3 * time.Second, false},
		{"planned restart", restartInPlace, 4*time.Second + harness.SwitchoverGap, false},
		{"host frozen", freezeHost, harness.LostFast, true},
		{"PostgreSQL crashed and cannot start", crashForLong, harness.CrashGap, true},
		{"postmaster frozen", freezePostmaster, harness.HangGap, true},
		{"port rejected", rejectPort, harness.HangGap, true},
		{"a replica's replay hangs", hangReplay, 2 * harness.LostFast, true},
		{"failover.yml to an unfit replica", refuseUnfitTarget, harness.UndisturbedGap, false},
		{"failover.yml under packet loss", losePackets, harness.HangGap, true},
		{"disk hangs", hangDisk, harness.HangGap, true},
	} {
		t.Run(step.name, func(t *testing.T) {
			c.LogJournalsOnFailure(t)
			if step.name == "disk hangs" {
				c.moveLeaderToLoopDevice(t)
			}
			s := scene{}
			s.leader, s.replicas = c.settle(t)
			s.writers = c.prepareWriters(t).start(t)
			c.AwaitWritable(t, 30*time.Second)
			through := c.StartWriting(t, "through_"+strings.Trim(s.list[0].Table, `"`))
			hold(t, 2*time.Second) // the watches of new voters connect
			s.began = time.Now()
			step.fault(t, s)
			s.wantNoLoss(t)
			through.AwaitWrites(t, step.gap)
			through.Finish(t, step.name, step.gap)
			if isReplaced := c.Leader(t) != s.leader; isReplaced != step.isReplaced {
				t.Errorf("the leader was replaced: %t", isReplaced)
			}
		})
	}
	c.CheckHealthy(t)
}

// startWithLoopDevice gives db1 a file system of its own for the data.
func startWithLoopDevice(t *testing.T, name string) *cluster {
	disk := harness.AttachLoopDevice(t)
	c := &cluster{Cluster: harness.StartLab(t, lab.Config{
		Name: name, Ready: true, Extras: lab.Extras{Devices: []string{disk}},
	})}
	shell(t, c.Host("db1"), "mount "+disk+" /var/lib/postgresql; chown postgres: /var/lib/postgresql")
	c.Site(t).Want(t, 0)
	return c
}

func (c *cluster) moveLeaderToLoopDevice(t *testing.T) {
	c.settle(t)
	c.run(t, "switchover.yml", "-e", "to=db1").Want(t, 0)
}

// awaitRelease waits for a successor, which must have got the key early and for that reason.
func (s scene) awaitRelease(t *testing.T, reason string) {
	t.Helper()
	successor := awaitPrimary(t, harness.HangGap, s.replicas...)
	awaitLog(t, successor, s.began, "the leader key of "+s.leader.Name+" was released early: "+reason)
	s.awaitWrites(t, successor)
}

func moveEtcdLeaderToLeader(t *testing.T, s scene) {
	shell(t, s.leader, `etcdctl --endpoints=$(etcdctl member list | cut -d , -f 5 | xargs | tr ' ' ,) move-leader `+
		`$(etcdctl endpoint status | cut -d , -f 2)`)
	awaitLog(t, s.leader, s.began, "moving etcd's leadership")
	awaitEtcdLeaderElsewhere(t, s)
}

func awaitEtcdLeaderElsewhere(t *testing.T, s scene) {
	harness.Eventually(t, 20*time.Second, func(context.Context) error {
		if s.IsEtcdLeader(t, s.leader) {
			return errors.New("etcd's leader is on the leader's host")
		}
		return nil
	})
}

func killPatroni(t *testing.T, s scene) {
	signalUnit(t, s.leader, "KILL", "patroni")
	hold(t, 8*time.Second)
}

func cutBriefly(t *testing.T, s scene) {
	for range 10 {
		s.cutForASecond(t, s.leader)
		hold(t, 2*time.Second)
	}
}

// restartInPlace takes longer than the limit for a crash.
func restartInPlace(t *testing.T, s scene) {
	shell(t, s.leader, `checkpointer=$(pgrep -f ': checkpointe[r]'); kill -STOP $checkpointer
(sleep 4; kill -CONT $checkpointer) &
patronictl -c /etc/patroni/config.yml restart --force `+s.Name+" "+s.leader.Name+"; wait")
}

func freezeHost(t *testing.T, s scene) {
	defer freezeLeaderHost(t, s, nil)()
	s.awaitRelease(t, "its host did not respond")
}

// crashForLong has a backend crash, and stands in for a long crash recovery by stopping the startup process.
func crashForLong(t *testing.T, s scene) {
	shell(t, s.leader, `pkill -KILL -f ': walwrite[r]'
for i in $(seq 2000); do pkill -STOP -f '^postgres: .*: startu[p]' && exit; done; exit 1`)
	s.awaitRelease(t, "PostgreSQL crashed there")
	shell(t, s.leader, "pkill -CONT -u postgres -x postgres || true")
}

func freezePostmaster(t *testing.T, s scene) {
	s.signalPostmaster(t, s.leader, "STOP")
	defer s.signalPostmaster(t, s.leader, "CONT")
	s.awaitRelease(t, "PostgreSQL accepted no connections")
}

func rejectPort(t *testing.T, s scene) {
	defer filter(t, s.leader, "INPUT", "-p", "tcp", "--dport", "5432", "-j", "REJECT")()
	s.awaitRelease(t, "PostgreSQL accepted no connections")
}

// hangReplay stops replay on the replica that would win a tie. The clients' last commits reach both replicas.
func hangReplay(t *testing.T, s scene) {
	hung, other := s.replicas[0], s.replicas[1]
	shell(t, hung, "pkill -STOP -f ': startu[p]'")
	defer shell(t, hung, "pkill -CONT -f ': startu[p]'")
	hold(t, time.Second)
	defer freezeLeaderHost(t, s, nil)()
	awaitPrimary(t, harness.LostFast, other)
}

func refuseUnfitTarget(t *testing.T, s scene) {
	hung := s.replicas[1]
	args := []string{"failover.yml", "-e", "to=" + hung.Name, "-e", "consent=" + s.Name}
	s.run(t, append(args, "-e", "from="+hung.Name)...).WantMentions(t, "both name "+hung.Name)
	shell(t, hung, "pkill -STOP -f ': startu[p]'")
	defer shell(t, hung, "pkill -CONT -f ': startu[p]'")
	hold(t, time.Second)
	s.run(t, args...).WantMentions(t, "refused", "replay")
}

func losePackets(t *testing.T, s scene) {
	defer filter(t, s.leader, "INPUT", "!", "-i", "lo", "-m", "statistic", "--mode", "random", "--probability", "0.3",
		"-j", "DROP")()
	args := []string{"failover.yml", "-e", "from=" + s.leader.Name, "-e", "consent=" + s.Name}
	t.Log(s.run(t, args...).Want(t, 0).Stdout)
	s.awaitWrites(t, awaitPrimary(t, time.Second, s.replicas...))
	s.run(t, args...).Want(t, 0).WantMentions(t, "nothing to change")
}

func hangDisk(t *testing.T, s scene) {
	harness.Exec(t, s.leader, "fsfreeze", "--freeze", "/var/lib/postgresql")
	defer func() { // a frozen file system would outlive the host
		_, err := s.leader.Exec(context.Background(), "fsfreeze", "--unfreeze", "/var/lib/postgresql")
		harness.Must(t, err)
	}()
	s.awaitRelease(t, "its disk hung")
}
