package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/poll"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/etcd/founding"
	"github.com/pgrun/pgrun/runner"
)

const promoteTimeout = 10 * time.Minute

// replaceDue returns why the "replace" action must run, or "" if it need not. The action must run if the cluster has a
// quorum but this host is not a voting member.
func (r *Role) replaceDue(ctx context.Context, o *runner.Observer) (string, error) {
	if !o.Host.In(Name) || len(o.Group(Name)) == 1 {
		return "", nil
	}
	m := newMember(r, o.View)
	data, err := m.hasData(ctx, o)
	if err != nil {
		return "", err
	}
	c, err := m.inspectPeers(ctx, o.Get)
	if err != nil { // no member can be added without a quorum; Apply reports why there is none
		return "", context.Cause(ctx)
	}
	return c.whyNotVoter(m.me.Peer, data), nil
}

// whyNotVoter returns why a host is not yet a voting member, or "" if it is one. The boolean argument is true if the
// host has etcd data.
func (c *cluster) whyNotVoter(peer runner.Address, data bool) string {
	mine, known := c.findByPeer(peer)
	switch {
	case data && known && mine.Learner:
		return "it is still a learner"
	case data:
		return ""
	case !known:
		return "it is not an etcd member yet"
	case mine.Started():
		return "it is an etcd member, but its data is gone"
	default:
		return "it was added to etcd, but has not started"
	}
}

// inspectPeers inspects the cluster without querying this host.
func (m *member) inspectPeers(ctx context.Context, get api.Sender) (*cluster, error) {
	alone := *m
	alone.me.Client = runner.Address{}
	return alone.inspectCluster(ctx, get)
}

// replaceMember makes this host a voting etcd member, replacing its old entry in the member list if there is one.
func (r *Role) replaceMember(ctx context.Context, t *runner.Target) error {
	return newMember(r, t.View).becomeVoter(ctx, t)
}

func (m *member) becomeVoter(ctx context.Context, t *runner.Target) error {
	data, err := m.hasData(ctx, t)
	if err != nil {
		return err
	}
	// The old entry is removed first, since an extra voter can raise the quorum size. The host then joins as a learner,
	// which has no vote until it has caught up.
	if !data {
		if err := m.joinAsLearner(ctx, t); err != nil {
			return err
		}
	}
	err = t.Ensure(ctx, m.promoteStep(), m.untilServing("etcd is serving", settleTimeout))
	if err != nil {
		return err
	}
	return m.recordCluster(ctx, t)
}

func (m *member) joinAsLearner(ctx context.Context, t *runner.Target) error {
	if err := t.Ensure(ctx, aptPackages()); err != nil {
		return err
	}
	if err := m.prepareHost(ctx, t); err != nil {
		return err
	}
	if data, err := m.confirmData(ctx, t); err != nil || data {
		return err
	}
	c, err := m.inspectPeers(ctx, t.Get)
	if err != nil {
		return err
	}
	if err := m.refuseOtherRecord(ctx, t, api.Hex(c.id)); err != nil {
		return err
	}
	if err := m.refuseInstalled(ctx, t, c); err != nil {
		return err
	}
	if err := m.removeStale(ctx, t, c); err != nil {
		return err
	}
	if err := t.Ensure(ctx, m.addStep()); err != nil {
		return err
	}
	initial, err := m.joinBootstrap(ctx, t)
	if err != nil {
		return err
	}
	return m.startWithoutData(ctx, t, initial)
}

func (m *member) addStep() modules.Module {
	return modules.Func{Name: "add etcd member " + m.me.Name, Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		c, err := m.inspectPeers(ctx, r.Get)
		if err != nil {
			return nil, err
		}
		if _, known := c.findByPeer(m.me.Peer); known {
			return nil, nil
		}
		for _, l := range c.listed {
			if l.Learner {
				return nil, runner.Refusing("%s is still a learner", nameOf(l)).
					Because("etcd allows only one learner at a time").
					Next("run pgrun for that host first").
					Next("or, if it is permanently gone, run `%s member remove %x`", api.Ctl(m.me.Client), l.ID)
			}
		}
		return &modules.Change{
			Label:   modules.Verb("add").Of("etcd member " + m.me.Name),
			Summary: "not a member",
			Apply: func(ctx context.Context, h modules.Host) error {
				return m.addWithRetry(ctx, h)
			},
		}, nil
	}}
}

// addWithRetry adds the member, retrying while etcd responds with "unhealthy cluster". etcd accepts a new member only
// after the existing ones have been connected for five seconds, and one of them may have just joined.
//
// Bounded: by etcd's five seconds.
func (m *member) addWithRetry(ctx context.Context, h modules.Host) error {
	return poll.Retry(ctx, modules.Pause, pollEvery, 20*time.Second, func() (bool, error) {
		err := m.peersClient(h.Send).MemberAdd(ctx, m.me.Peer)
		return strings.Contains(fmt.Sprint(err), "etcdserver: unhealthy cluster"), err
	})
}

// joinBootstrap returns the bootstrap settings for a member that has already been added to the cluster.
func (m *member) joinBootstrap(ctx context.Context, t *runner.Target) (bootstrap, error) {
	initial := bootstrap{Cluster: founding.InitialCluster(m.members), State: stateExisting}
	_, err := t.Known(ctx, "the members of etcd", func(ctx context.Context) error {
		c, err := m.inspectPeers(ctx, t.Get)
		if err != nil {
			return err
		}
		if _, known := c.findByPeer(m.me.Peer); !known {
			return fmt.Errorf("etcd does not list %s", m.me.Name)
		}
		initial.Cluster, err = founding.InitialClusterOf(c.listed, m.members)
		return err
	})
	return initial, err
}

// promoteStep promotes the learner to a voter once it has caught up.
func (m *member) promoteStep() modules.Module {
	return modules.Func{Name: "promote etcd member " + m.me.Name, Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		c, err := m.inspectPeers(ctx, r.Get)
		if err != nil {
			return nil, err
		}
		mine, known := c.findByPeer(m.me.Peer)
		if known && !mine.Learner {
			return nil, nil
		}
		return &modules.Change{
			Label:   modules.Verb("promote").Of("etcd member " + m.me.Name + " from learner to voter"),
			Summary: "it is a learner", Deadline: promoteTimeout + settleTimeout,
			Apply: func(ctx context.Context, h modules.Host) error {
				return m.promoteWhenReady(ctx, h)
			},
		}, nil
	}}
}

// Bounded: etcd holds a few keys, whatever the size of the database.
func (m *member) promoteWhenReady(ctx context.Context, h modules.Host) error {
	return poll.Retry(ctx, modules.Pause, 2*pollEvery, promoteTimeout, func() (bool, error) {
		err := m.tryPromote(ctx, h)
		var refused *api.Refusal
		if err == nil || errors.As(err, &refused) && !refused.NotPromoted() && !refused.Elsewhere() {
			return false, err
		}
		return true, fmt.Errorf("%s did not catch up within %s: %w", m.me.Name, promoteTimeout, err)
	})
}

func (m *member) tryPromote(ctx context.Context, h modules.Host) error {
	c, err := m.inspectPeers(ctx, h.Get)
	if err != nil {
		return err
	}
	mine, known := c.findByPeer(m.me.Peer)
	if !known {
		return &api.Refusal{Message: "etcd does not list " + m.me.Name + " any more"}
	}
	if !mine.Learner {
		return nil
	}
	return m.peersClient(h.Send).MemberPromote(ctx, mine.ID)
}

// A new instance cannot know whether its predecessor with the same name is gone: EC2 stops listing a terminated
// instance within an hour, and an unreachable instance may only be partitioned. The other members did see the
// termination, so they remove the old member while the new instance waits.

// isTerminated reports whether a member ran on a terminated EC2 instance that a new instance has replaced.
func (m *member) isTerminated(l api.Member) bool {
	if m.inventoryHas(l) {
		return false
	}
	for p := range m.view.Each(Name) {
		former := func(a runner.Address) bool { return slices.Contains(p.Former, a.Host.Addr()) }
		if (l.Name == p.Name || l.Name == "") && slices.ContainsFunc(parseAddresses(l.PeerURLs), former) {
			return true
		}
	}
	return false
}

// removeTerminated removes the members whose EC2 instances were terminated and replaced. It needs no maintenance lock:
// it interrupts nothing, and it can only lower the quorum size.
func (m *member) removeTerminated(ctx context.Context, t *runner.Target) error {
	if !slices.ContainsFunc(t.Group(Name), func(p runner.Peer) bool { return len(p.Former) > 0 }) {
		return nil
	}
	var listed []api.Member
	known, err := t.Known(ctx, "the members of etcd", func(ctx context.Context) (err error) {
		_, listed, err = m.clusterClient(t.Get).Members(ctx)
		return err
	})
	if err != nil || !known {
		return err
	}
	for _, l := range slices.DeleteFunc(listed, func(l api.Member) bool { return !m.isTerminated(l) }) {
		if err := t.Ensure(ctx, m.removeOnce(l)); err != nil {
			return err
		}
	}
	return nil
}

// removeOnce removes a member, and tolerates another host removing the same member concurrently.
func (m *member) removeOnce(l api.Member) modules.Module {
	remove := func(ctx context.Context, h modules.Host) error {
		if m.isAlive(ctx, h.Get, l) {
			return refuseToRemove(l)
		}
		failed := m.clusterClient(h.Send).MemberRemove(ctx, l.ID)
		if failed == nil {
			return nil
		}
		_, listed, err := m.clusterClient(h.Get).Members(ctx)
		if err != nil {
			return failed
		}
		if slices.ContainsFunc(listed, func(now api.Member) bool { return now.ID == l.ID }) {
			return failed
		}
		return nil
	}
	return modules.Always("remove etcd member "+nameOf(l), modules.Change{
		Label: modules.VerbRemove.Of(fmt.Sprintf("etcd member %s (id %x)", nameOf(l), l.ID)).
			Because("its instance at " + formatPeerURLs(l) + " is terminated"),
		Summary: fmt.Sprintf("its instance at %s is terminated (id %x)", formatPeerURLs(l), l.ID), Apply: remove,
	})
}

// awaitPredecessor makes a new instance wait while etcd still lists another member with the same name. This also delays
// the start of the instance's Patroni.
//
// Bounded: a key expires with its TTL.
func (m *member) awaitPredecessor(ctx context.Context, t *runner.Target) error {
	if !t.Unattended {
		return nil
	}
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		_, listed, err := m.peersClient(r.Get).Members(ctx)
		for _, l := range listed {
			if l.Name == m.me.Name && !l.At(m.me.Peer) && !m.isTerminated(l) {
				return m.predecessorError(l).Error(), nil
			}
		}
		return "", err
	}
	return t.Ensure(ctx, modules.Until{Name: "no other instance is named " + m.me.Name, Met: met})
}

func (m *member) predecessorError(l api.Member) error {
	return runner.Refusing("etcd already has a member named %s, at %s", m.me.Name, formatPeerURLs(l)).
		Because("the other members remove it once EC2 reports its instance as terminated").
		Next("if the instance is terminated and the member is still listed, run `%s member remove %x` on another member",
			api.Ctl(m.otherMembers()[0].Client), l.ID)
}
