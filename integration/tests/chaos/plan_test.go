//go:build integration

package chaos

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// victimRole names a host by its role when the round begins, since the leader differs from round to round.
type victimRole string

const (
	theLeader     victimRole = "the leader"
	theReplica    victimRole = "the replica" // the one that an operation names
	otherReplica  victimRole = "the other replica"
	theBalancer   victimRole = "the balancer with the virtual IP"
	otherBalancer victimRole = "the other balancer"
	theController victimRole = "the controller"
)

// next goes round the hosts.
func (v victimRole) next() victimRole {
	hosts := []victimRole{theLeader, theReplica, otherReplica, theBalancer, otherBalancer}
	return hosts[(slices.Index(hosts, v)+1)%len(hosts)]
}

// plan is what a seed stands for.
type plan struct {
	seed      uint64
	operation operation
	fault     fault
	victim    victimRole
	peer      int // for a cut link: which of the other hosts
	event     int // the fault strikes after so many strike points,
	delay     time.Duration
	duration  time.Duration
}

func newPlan(seed uint64) plan {
	random := rand.New(rand.NewPCG(seed, 0))
	var weighted []fault
	for _, f := range faults {
		weighted = append(weighted, slices.Repeat([]fault{f}, f.weight)...)
	}
	p := plan{seed: seed, operation: pick(random, operations), fault: pick(random, weighted)}
	members := []victimRole{theLeader, theLeader, theLeader, theReplica, theReplica, otherReplica}
	balancers := []victimRole{theBalancer, theBalancer, otherBalancer}
	all := slices.Concat(members, balancers)
	p.victim = pick(random, map[victimKind][]victimRole{
		onAny: all, onWorker: all, onMember: members, onBalancer: balancers, onController: {theController},
	}[p.fault.hosts])
	p.peer = random.IntN(len(hostNames) - 1)
	// The longest outlasts Patroni's ttl of 20 s, and the 30 s for which a pooler holds its clients.
	p.duration = pick(random, []time.Duration{3 * time.Second, 12 * time.Second, 35 * time.Second})
	p.delay = time.Duration(random.IntN(1000)) * time.Millisecond
	p.event = int(random.Float64() * float64(p.operation.events))
	return p
}

func pick[T any](random *rand.Rand, list []T) T { return list[random.IntN(len(list))] }

func (p plan) describeFault() string {
	if p.victim == theController {
		return p.fault.name
	}
	return fmt.Sprintf("%s: %s", p.victim, p.fault.name)
}
