package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/etcd/founding"
	"github.com/pgrun/pgrun/runner"
)

const promoteDeadline = 10 * time.Minute

// replaceDue is due where the cluster has a quorum, and this host is not a full member
// of it, or no longer.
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
	if err != nil { // without a quorum no member can be added; Apply says what is missing
		return "", context.Cause(ctx)
	}
	return c.missing(m.me.Peer, data), nil
}

// missing says why a host is not a full member yet, "" if it is one. data says whether
// it has any.
func (c *cluster) missing(peer runner.Address, data bool) string {
	mine, known := c.find(peer)
	switch {
	case data && known && mine.Learner:
		return "it is still a learner"
	case data:
		return ""
	case !known:
		return "etcd does not know it yet"
	case mine.Started():
		return "etcd knows it, but its data is gone"
	default:
		return "etcd waits for it"
	}
}

// inspectPeers inspects the cluster without asking this host.
func (m *member) inspectPeers(ctx context.Context, get api.Sender) (*cluster, error) {
	alone := *m
	alone.me.Client = runner.Address{}
	return alone.inspect(ctx, get)
}

// replace makes this host a member. Its old member is removed before the new one is
// added, since each member raises the quorum. The new one begins as a learner, which
// has no vote until it has the data.
func (r *Role) replace(ctx context.Context, t *runner.Target) error {
	m := newMember(r, t.View)
	data, err := m.hasData(ctx, t)
	if err != nil {
		return err
	}
	if !data {
		if err := m.enter(ctx, t); err != nil {
			return err
		}
	}
	err = t.Ensure(ctx, m.promote(), m.serving("etcd serves here", settle))
	if err != nil {
		return err
	}
	return m.record(ctx, t)
}

func (m *member) enter(ctx context.Context, t *runner.Target) error {
	if err := t.Ensure(ctx, packages()); err != nil {
		return err
	}
	if err := m.prepare(ctx, t); err != nil {
		return err
	}
	if data, err := m.settleData(ctx, t); err != nil || data {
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
	if err := t.Ensure(ctx, m.add()); err != nil {
		return err
	}
	begin, err := m.joining(ctx, t)
	if err != nil {
		return err
	}
	return m.begin(ctx, t, begin)
}

func (m *member) add() modules.Module {
	return modules.Func{Name: "add etcd member " + m.me.Name, Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		c, err := m.inspectPeers(ctx, r.Get)
		if err != nil {
			return nil, err
		}
		if _, known := c.find(m.me.Peer); known {
			return nil, nil
		}
		for _, l := range c.listed {
			if l.Learner {
				return nil, runner.Refusing("etcd: %s is still a learner, and etcd takes one at a time", nameOf(l)).
					Next("run pgrun for it first").
					Next("or, if it is gone for good, `%s member remove %x`", api.Ctl(m.me.Client), l.ID)
			}
		}
		return &modules.Change{Summary: "not a member", Apply: func(ctx context.Context, h modules.Host) error {
			return m.addWhenSteady(ctx, h)
		}}, nil
	}}
}

// addWhenSteady asks again while etcd takes no member: the others must have been connected for five seconds, and one
// may have been added just now.
func (m *member) addWhenSteady(ctx context.Context, h modules.Host) error {
	for end := time.Now().Add(20 * time.Second); ; {
		err := m.peers(h.Send).MemberAdd(ctx, m.me.Peer)
		if !strings.Contains(fmt.Sprint(err), "etcdserver: unhealthy cluster") || time.Now().After(end) {
			return err
		}
		if err := modules.Pause(ctx, pollEvery); err != nil {
			return err
		}
	}
}

// joining returns the settings of a member that the cluster waits for.
func (m *member) joining(ctx context.Context, t *runner.Target) (bootstrap, error) {
	begin := bootstrap{Cluster: founding.InitialCluster(m.members), State: stateExisting}
	_, err := t.Known(ctx, "the members of etcd", func(ctx context.Context) error {
		c, err := m.inspectPeers(ctx, t.Get)
		if err != nil {
			return err
		}
		if _, known := c.find(m.me.Peer); !known {
			return fmt.Errorf("etcd does not list %s", m.me.Name)
		}
		begin.Cluster, err = founding.InitialClusterOf(c.listed, m.members)
		return err
	})
	return begin, err
}

// promote gives the learner its vote once it has caught up.
func (m *member) promote() modules.Module {
	return modules.Func{Name: "promote etcd member " + m.me.Name, Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		c, err := m.inspectPeers(ctx, r.Get)
		if err != nil {
			return nil, err
		}
		mine, known := c.find(m.me.Peer)
		if known && !mine.Learner {
			return nil, nil
		}
		return &modules.Change{Summary: "it is a learner", Deadline: promoteDeadline + settle, Apply: func(ctx context.Context, h modules.Host) error {
			return m.promoteWhenReady(ctx, h)
		}}, nil
	}}
}

func (m *member) promoteWhenReady(ctx context.Context, h modules.Host) error {
	end := time.Now().Add(promoteDeadline)
	for {
		err := m.tryPromote(ctx, h)
		var refused *api.Refusal
		if err == nil || errors.As(err, &refused) && !refused.NotPromoted() && !refused.Elsewhere() {
			return err
		}
		if time.Now().After(end) {
			return fmt.Errorf("%s did not catch up within %s: %w", m.me.Name, promoteDeadline, err)
		}
		if err := modules.Pause(ctx, 2*pollEvery); err != nil {
			return err
		}
	}
}

func (m *member) tryPromote(ctx context.Context, h modules.Host) error {
	c, err := m.inspectPeers(ctx, h.Get)
	if err != nil {
		return err
	}
	mine, known := c.find(m.me.Peer)
	if !known {
		return &api.Refusal{Message: "etcd does not list " + m.me.Name + " any more"}
	}
	if !mine.Learner {
		return nil
	}
	return m.peers(h.Send).MemberPromote(ctx, mine.ID)
}

// A new instance cannot know whether the one whose name it has is gone: EC2 forgets a terminated
// instance within an hour, and a silent one may only be cut off. The other members have seen it end.
// So they remove its member, and the new instance waits for that.

// terminated reports whether a member ran on an instance that EC2 has reported as terminated, and that
// has a successor.
func (m *member) terminated(l api.Member) bool {
	if m.inventoryHas(l) {
		return false
	}
	for p := range m.view.Each(Name) {
		former := func(a runner.Address) bool { return slices.Contains(p.Former, a.Host.Addr()) }
		if (l.Name == p.Name || l.Name == "") && slices.ContainsFunc(addresses(l.PeerURLs), former) {
			return true
		}
	}
	return false
}

// removeTerminated needs no turn: it interrupts nothing, and the quorum can only fall.
func (m *member) removeTerminated(ctx context.Context, t *runner.Target) error {
	if !slices.ContainsFunc(t.Group(Name), func(p runner.Peer) bool { return len(p.Former) > 0 }) {
		return nil
	}
	var listed []api.Member
	known, err := t.Known(ctx, "the members of etcd", func(ctx context.Context) (err error) {
		_, listed, err = m.etcd(t.Get).Members(ctx)
		return err
	})
	if err != nil || !known {
		return err
	}
	for _, l := range slices.DeleteFunc(listed, func(l api.Member) bool { return !m.terminated(l) }) {
		if err := t.Ensure(ctx, m.removeOnce(l)); err != nil {
			return err
		}
	}
	return nil
}

// removeOnce removes a member that the other members may be removing at the same time.
func (m *member) removeOnce(l api.Member) modules.Module {
	remove := func(ctx context.Context, h modules.Host) error {
		if m.alive(ctx, h.Get, l) {
			return refuseToRemove(l)
		}
		failed := m.etcd(h.Send).MemberRemove(ctx, l.ID)
		if failed == nil {
			return nil
		}
		_, listed, err := m.etcd(h.Get).Members(ctx)
		if err != nil {
			return failed
		}
		if slices.ContainsFunc(listed, func(now api.Member) bool { return now.ID == l.ID }) {
			return failed
		}
		return nil
	}
	return modules.Always("remove etcd member "+nameOf(l), modules.Change{
		Summary: fmt.Sprintf("its instance at %s is terminated (id %x)", shownURLs(l), l.ID), Apply: remove,
	})
}

// awaitPredecessor holds a new instance back, and so its Patroni too, while etcd has a member of its name.
func (m *member) awaitPredecessor(ctx context.Context, t *runner.Target) error {
	if !t.Unattended {
		return nil
	}
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		_, listed, err := m.peers(r.Get).Members(ctx)
		for _, l := range listed {
			if l.Name == m.me.Name && !l.At(m.me.Peer) && !m.terminated(l) {
				return m.mayStillRun(l).Error(), nil
			}
		}
		return "", err
	}
	return t.Ensure(ctx, modules.Until{Name: "no other instance is " + m.me.Name, Met: met})
}

func (m *member) mayStillRun(l api.Member) error {
	return runner.Refusing("the member %s is at %s", m.me.Name, shownURLs(l)).
		Because("the other members remove it once EC2 reports its instance as terminated").
		Next("if that is so and they do not, see `journalctl -u pgrun-converge` there").
		Next("or run `%s member remove %x` on one", api.Ctl(m.others()[0].Client), l.ID)
}
