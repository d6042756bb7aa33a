//go:build integration

package failover

import (
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// The chaos tests combine a fault of the leader with a fault of the failover itself.

func TestFailoverChaosOfTwo(t *testing.T)   { runChaos(t, "trixie", 2) }
func TestFailoverChaosOfThree(t *testing.T) { runChaos(t, "trixie", 3) }
func TestFailoverChaosOfFive(t *testing.T)  { runChaos(t, "trixie", 5) }

// Two and three members cover both synchronous modes, which is what differs between versions of Patroni.
func TestFailoverChaosOfTwoNewest(t *testing.T)   { runChaos(t, "forky", 2) }
func TestFailoverChaosOfThreeNewest(t *testing.T) { runChaos(t, "forky", 3) }

// fault returns what ends it.
type fault struct {
	name   string
	inject func(t *testing.T, s scene, replica *lab.Host) (heal func())
}

var leaderFaults = []fault{
	{"host killed", killLeaderHost},
	{"host frozen", freezeLeaderHost},
	{"nothing leaves for the replicas", func(t *testing.T, s scene, _ *lab.Host) func() {
		return filter(t, s.leader, "OUTPUT", "-d", listAddresses(s.replicas...), "-j", "DROP")
	}},
	{"nothing arrives from the replicas", func(t *testing.T, s scene, _ *lab.Host) func() {
		return filter(t, s.leader, "INPUT", "-s", listAddresses(s.replicas...), "-j", "DROP")
	}},
	{"Patroni frozen, key lost, no WAL for one replica", func(t *testing.T, s scene, replica *lab.Host) func() {
		signalUnit(t, s.leader, "STOP", "patroni")
		heal := filter(t, s.leader, "OUTPUT", "-p", "tcp", "--sport", "5432", "-d", listAddresses(replica), "-j", "DROP")
		harness.Exec(t, replica, "etcdctl", "del", s.key("leader"))
		return func() { heal(); signalUnit(t, s.leader, "CONT", "patroni") }
	}},
	{"PostgreSQL killed", killPostmaster},
}

func killLeaderHost(t *testing.T, s scene, _ *lab.Host) func() {
	harness.Must(t, s.leader.Kill(t.Context()))
	return func() { harness.Must(t, s.Start(t.Context(), s.leader)) }
}

func freezeLeaderHost(t *testing.T, s scene, _ *lab.Host) func() {
	harness.Must(t, s.leader.Pause(t.Context()))
	return func() { harness.Must(t, s.leader.Unpause(t.Context())) }
}

func killPostmaster(t *testing.T, s scene, _ *lab.Host) func() {
	s.signalPostmaster(t, s.leader, "KILL")
	return func() {}
}

var failoverFaults = []fault{
	{"nothing", func(*testing.T, scene, *lab.Host) func() { return func() {} }},
	{"a watch killed", func(t *testing.T, _ scene, replica *lab.Host) func() {
		shell(t, replica, "pkill -KILL -f 'watch-leade[r]' || true") // it may be restarting
		return func() {}
	}},
	{"the next proof killed", func(t *testing.T, s scene, _ *lab.Host) func() {
		for _, h := range s.replicas {
			harness.Exec(t, h, "systemd-run", "--quiet", "--collect", "timeout", "5", "sh", "-c",
				"until pkill -KILL -f 'prove-promotio[n]'; do sleep 0.02; done")
		}
		return func() {}
	}},
	{"a replica's Patroni frozen", func(t *testing.T, _ scene, replica *lab.Host) func() {
		signalUnit(t, replica, "STOP", "patroni")
		hold(t, 3*time.Second)
		signalUnit(t, replica, "CONT", "patroni")
		return func() {}
	}},
	{"the key lost as the leader returns", func(t *testing.T, s scene, replica *lab.Host) func() {
		return func() { harness.Exec(t, replica, "etcdctl", "del", s.key("leader")) }
	}},
}

func readNumber(t *testing.T, variable string, fallback uint64) uint64 {
	text := os.Getenv(variable)
	if text == "" {
		return fallback
	}
	n, err := strconv.ParseUint(text, 10, 64)
	harness.Must(t, err)
	return n
}

func runChaos(t *testing.T, release string, members int) {
	seed := readNumber(t, "PGRUN_FAILOVER_SEED", rand.Uint64N(1e9))
	t.Logf("PGRUN_FAILOVER_SEED=%d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	c := startMembers(t, "chaos-"+release+strconv.Itoa(members), release, members)
	// Each fault comes once before any comes again.
	firsts, seconds := random.Perm(len(leaderFaults)), random.Perm(len(failoverFaults))
	for round := range int(readNumber(t, "PGRUN_FAILOVER_ROUNDS", 8)) {
		first, second := leaderFaults[firsts[round%len(firsts)]], failoverFaults[seconds[round%len(seconds)]]
		delay, lasts := random.Int64N(2500), 3000+random.Int64N(8000)
		victim := random.IntN(members - 1)
		if !t.Run(first.name+", then "+second.name, func(t *testing.T) {
			c.LogJournalsOnFailure(t)
			s := scene{}
			s.leader, s.replicas = c.settle(t)
			s.writers = c.prepareWriters(t).start(t)
			s.awaitWrites(t, s.leader)
			healFirst := first.inject(t, s, s.replicas[victim])
			hold(t, time.Duration(delay)*time.Millisecond)
			healSecond := second.inject(t, s, s.replicas[victim])
			hold(t, time.Duration(lasts)*time.Millisecond)
			healSecond()
			healFirst()
			s.wantNoLoss(t)
		}) {
			return
		}
	}
}

// startMembers gives two members a third host for etcd.
func startMembers(t *testing.T, name, release string, members int) *cluster {
	hosts := []string{"db1", "db2", "db3", "db4", "db5"}[:members]
	if members == 2 {
		hosts = append(slices.Clone(hosts), "witness")
	}
	c := &cluster{Cluster: harness.StartLab(t, lab.Config{
		Name: name, Release: release, Ready: true, Hosts: hosts,
	})}
	if members == 2 {
		c.RewriteInventory(t, "    etcd:\n      hosts:\n", "    etcd:\n      hosts:\n        witness: {}\n")
	}
	c.Site(t).Want(t, 0)
	return c
}
