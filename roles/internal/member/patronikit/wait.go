package patronikit

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/memberwatch"
	"github.com/pgrun/pgrun/roles/internal/status/reach"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Timeout is how long a wait for a leader or a member lasts while no server makes progress.
const Timeout = 5 * time.Minute

// Condition is the Met of a modules.Until.
type Condition = func(context.Context, modules.Reader) (missing string, err error)

// Candidate is a member whose server runs.
type Candidate struct {
	rest.Node
	Name   string
	HasKey bool // etcd names it as the leader
}

// HoldsLock accepts a primary or a standby leader that has the leader key.
func HoldsLock(c Candidate) bool { return c.HasKey && c.HoldsLock() }

// IsPrimary accepts a primary that has the leader key.
func IsPrimary(c Candidate) bool { return c.HasKey && c.TakesWrites() }

// AcceptsWrites accepts any primary.
func AcceptsWrites(c Candidate) bool { return c.TakesWrites() }

// WithSystem accepts a primary whose data has that system identifier.
func WithSystem(id string) func(Candidate) bool {
	return func(c Candidate) bool { return c.TakesWrites() && c.System == id }
}

// FindLeader returns a running member that is accepted, or "".
func FindLeader(snapshot rest.Snapshot, accepts func(Candidate) bool) string {
	for _, name := range slices.Sorted(maps.Keys(snapshot.Nodes)) {
		node := snapshot.Nodes[name]
		if node.Up() && accepts(Candidate{Node: node, Name: name, HasKey: snapshot.Clusters[name].Leader() == name}) {
			return name
		}
	}
	return ""
}

// UntilLeader waits until FindLeader finds one.
func (k Kit) UntilLeader(name string, accepts func(Candidate) bool) modules.Until {
	return k.UntilCluster(name, func(ctx context.Context, r modules.Reader) (string, error) {
		snapshot := k.TakeSnapshot(ctx, r)
		if FindLeader(snapshot, accepts) != "" {
			return "", nil
		}
		missing := "there is no leader yet"
		for _, member := range slices.Sorted(maps.Keys(snapshot.Nodes)) {
			missing += "; " + member + " is " + snapshot.Nodes[member].Role + " (" + snapshot.Nodes[member].State + ")"
		}
		return missing, nil
	})
}

// UntilCluster waits for a condition that any member's work may bring about. A failure of this host's member ends it
// only if no other member can become the leader.
//
// Gauge: what the servers of all members are busy with.
func (k Kit) UntilCluster(name string, met Condition) modules.Until {
	watch, report := k.newWatch(findEtcdCauses), k.ReportProgress()
	failed := func(ctx context.Context, r modules.Reader) error {
		cause := report(ctx, r)
		if k.canOtherLead(ctx, r) {
			return addCause(watch.EndOnCause(ctx, r), cause)
		}
		return addCause(watch.Failed(ctx, r), cause)
	}
	return modules.Until{Name: name, Met: met, Deadline: Timeout, Failed: limitRate(failed)}
}

func (k Kit) canOtherLead(ctx context.Context, r modules.Reader) bool {
	for name, node := range k.TakeSnapshot(ctx, r).Nodes {
		if name != k.target.Host.Name && node.State != "start failed" {
			return true
		}
	}
	return false
}

// UntilMember waits for a condition of this host's member, such as WhyNotUp. It ends if that member keeps failing.
//
// Gauge: what this host's server is busy with.
func (k Kit) UntilMember(name string, met Condition) modules.Until {
	return modules.Until{Name: name, Met: met, Deadline: Timeout, Failed: k.watchMember(k.newWatch(k.findMemberCauses))}
}

// UntilUpOrCopying waits until this host's server runs. It leaves a copy that takes long and has not failed to the
// background, and then sets isCopying.
func (k Kit) UntilUpOrCopying(name string, isCopying *bool) modules.Until {
	began, watch := time.Now(), k.newWatch(k.findMemberCauses)
	wait := k.UntilMember(name, func(ctx context.Context, r modules.Reader) (string, error) {
		node, err := rest.Of(k.target.Host).Node(ctx, r)
		if node.Copies() && time.Since(began) > k.target.Patience*3/4 {
			*isCopying, err = watch.CopyGoesOn(ctx, r)
		}
		if *isCopying || node.Up() {
			return "", nil
		}
		return "it is " + node.State, err
	})
	wait.Deadline, wait.Failed = k.target.Patience, k.watchMember(watch)
	return wait
}

// WhyNotUp is the condition that this host's server runs.
func (k Kit) WhyNotUp(ctx context.Context, r modules.Reader) (string, error) {
	node, err := rest.Of(k.target.Host).Node(ctx, r)
	if node.Up() {
		return "", nil
	}
	return "PostgreSQL is " + node.State, err
}

type failureCheck = func(context.Context, modules.Reader) error

func (k Kit) watchMember(watch *memberwatch.Watch) failureCheck {
	report := k.reportMembers([]runner.Peer{k.target.Host})
	return limitRate(func(ctx context.Context, r modules.Reader) error {
		cause := report(ctx, r)
		return addCause(watch.Failed(ctx, r), cause)
	})
}

func (k Kit) newWatch(findCauses func(context.Context, *runner.Observer) (runner.Status, error)) *memberwatch.Watch {
	return &memberwatch.Watch{
		Member: memberwatch.Member{View: k.target.View, Data: k.server.Data},
		Loop:   k.Loop, Grace: k.target.Patience / 2, EndOnCause: k.target.EndOnCause(findCauses),
	}
}

// limitRate keeps a short or fast wait from reading logs and gauges at each poll.
func limitRate(check failureCheck) failureCheck {
	var next time.Time
	var last error
	return func(ctx context.Context, r modules.Reader) error {
		if time.Now().Before(next) {
			return last
		}
		if !next.IsZero() {
			last = check(ctx, r)
		}
		next = time.Now().Add(time.Second)
		return last
	}
}

// findEtcdCauses returns why this host cannot read etcd. One blocked member is no cause while another responds.
func findEtcdCauses(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
	if _, err := rest.Of(o.Host).Cluster(ctx, o); err == nil {
		return status, nil
	}
	if _, _, err := api.Of(o.View, o.Get).Get(ctx, []byte("/")); err != nil {
		status.AddFindings(reach.Probe(ctx, o, reach.PortsOf(o.View, "etcd", false, o.Group("etcd")...)...)...)
	}
	return status, nil
}

// findMemberCauses adds a leader that this host must replicate from, and cannot connect to.
func (k Kit) findMemberCauses(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	status, err := findEtcdCauses(ctx, o)
	if own, _ := rest.PublishedBy(o.Host); own.Cascades {
		return status, err
	}
	cluster, _ := rest.Of(o.Host).Cluster(ctx, o) // without it, no leader is known
	for _, p := range k.members {
		if p.Name != cluster.Leader() {
			continue
		}
		if node, _ := rest.Of(p).Node(ctx, o); node.Up() && !node.SendsTo(o.Host.Name) {
			status.AddFindings(reach.Probe(ctx, o, reach.PortsOf(o.View, postgres.Name, true, p)...)...)
		}
	}
	return status, err
}
