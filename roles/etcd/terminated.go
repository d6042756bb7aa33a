package etcd

import (
	"context"
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/runner"
)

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
