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
	"github.com/pgrun/pgrun/roles/naming"
	"github.com/pgrun/pgrun/runner"
)

// removal is a member that stays, and what it knows about the one to remove.
type removal struct {
	*member
	cluster   *cluster
	departing api.Member
	found     bool
}

// removal asks the cluster about the member to remove. It returns nil on hosts that
// have no part in the removal.
func (r *Role) removal(ctx context.Context, o *runner.Observer) (*removal, error) {
	host := o.Given[naming.Departing]
	if !o.Host.In(Name) || o.Host.Name == host {
		return nil, nil
	}
	m := newMember(r, o.View)
	m.departing = host
	c, err := m.inspect(ctx, o.Get)
	if err != nil {
		return nil, runner.Refuse("etcd: a member is removed only while there is a quorum: %w", err)
	}
	d := &removal{member: m, cluster: c}
	i := slices.IndexFunc(c.listed, func(l api.Member) bool { return m.is(l, host) })
	if d.found = i >= 0; d.found {
		d.departing = c.listed[i]
	}
	return d, nil
}

func (r *Role) removable(ctx context.Context, t *runner.Target) error {
	d, err := r.removal(ctx, t.Observer)
	if err != nil || d == nil {
		return err
	}
	return d.refused()
}

func (d *removal) refused() error {
	if !d.found {
		return nil
	}
	if err := d.cluster.canSpare(d.departing); err != nil {
		return runner.Refuse("etcd: %s is not removed: %w", nameOf(d.departing), err)
	}
	return nil
}

// canSpare passes when the others keep a quorum without a member: a majority of them
// has to be healthy, and all of them if the member is healthy itself.
func (c *cluster) canSpare(departing api.Member) error {
	if err := c.hasQuorum(); err != nil {
		return err
	}
	if departing.Learner {
		return nil
	}
	var left, down []string
	for _, l := range c.voters() {
		if l.ID == departing.ID {
			continue
		}
		left = append(left, nameOf(l))
		if !c.healthy(l.ID) {
			down = append(down, nameOf(l)+": "+c.ill[l.ID])
		}
	}
	switch {
	case len(left) == 0:
		return errors.New("it is the only member, and without etcd Patroni has no leader")
	case len(left)-len(down) < len(left)/2+1:
		return fmt.Errorf("of the %d members that stay, too few are healthy for a quorum (%s): bring those back first", len(left), strings.Join(down, "; "))
	case c.healthy(departing.ID) && len(down) > 0:
		return fmt.Errorf("it is healthy, and another is not (%s): bring that one back, or remove it first", strings.Join(down, "; "))
	}
	return nil
}

func (r *Role) removeDue(ctx context.Context, o *runner.Observer) (string, error) {
	d, err := r.removal(ctx, o)
	if err != nil || d == nil || !d.found {
		return "", err
	}
	return nameOf(d.departing) + " is still a member", nil
}

// removeGate must pass before the removal and after it.
func (r *Role) removeGate(ctx context.Context, o *runner.Observer) error {
	d, err := r.removal(ctx, o)
	if err != nil || d == nil {
		return err
	}
	if !d.found {
		if err := d.cluster.hasQuorum(); err != nil {
			return runner.Refuse("etcd: %w", err)
		}
	}
	return d.refused()
}

// remove removes the member from the cluster. If it leads, it hands leadership over
// first, so that no lease has to wait for an election.
func (r *Role) remove(ctx context.Context, t *runner.Target) error {
	d, err := r.removal(ctx, t.Observer)
	if err != nil || d == nil || !d.found {
		return err
	}
	if leader, err := d.cluster.leader(); err == nil && leader == d.departing.ID && d.cluster.healthy(leader) {
		if err := t.Ensure(ctx, d.resign()); err != nil {
			return err
		}
	}
	if err := t.Ensure(ctx, d.removeStep()); err != nil || t.Check {
		return err
	}
	t.Report(fmt.Sprintf("%s is no longer a member of etcd; the members are %s", nameOf(d.departing), strings.Join(d.remaining(), ", ")), 0)
	if n := len(d.remaining()); n%2 == 0 {
		t.Warn("etcd has %d members now, of which %d may fail; with one more member, %d may", n, (n-1)/2, n/2)
	}
	return nil
}

func (d *removal) remaining() []string {
	var left []string
	for _, l := range d.cluster.voters() {
		if l.ID != d.departing.ID {
			left = append(left, nameOf(l))
		}
	}
	return left
}

func (d *removal) resign() modules.Module {
	return modules.Func{Name: "hand etcd's leadership over", Find: func(context.Context, modules.Reader) (*modules.Change, error) {
		successor, ok := d.cluster.successor(d.departing.ID)
		address, asked := d.clientAddress(d.departing)
		if !ok || !asked {
			return nil, nil
		}
		there := *d.member
		there.me = founding.Member{Name: nameOf(d.departing), Client: address}
		return there.handOver(successor), nil
	}}
}

func (d *removal) removeStep() modules.Module {
	return modules.Always("remove etcd member "+nameOf(d.departing), modules.Change{Summary: fmt.Sprintf("id %x", d.departing.ID), Apply: func(ctx context.Context, h modules.Host) error {
		return d.etcd(h.Send).MemberRemove(ctx, d.departing.ID)
	}})
}

// leave stops etcd for good on the host that leaves, once the others have removed its
// member. The data stays.
func (r *Role) leave(ctx context.Context, t *runner.Target) error {
	if t.Host.Name != t.Given[naming.Departing] {
		return nil
	}
	c, err := readConfigured(ctx, t)
	if err != nil || c.Token != t.Cluster { // there is none, or it belongs to another cluster
		return err
	}
	u, err := t.Unit(ctx, unit)
	if err != nil {
		return err
	}
	if runs(u) {
		if err := r.refuseWhileListed(ctx, t); err != nil {
			return err
		}
	}
	stopped := modules.Service{Name: unit, Stopped: true, Disabled: true, Deadline: settle}
	if err := t.Ensure(ctx, stopped); err != nil || t.Check {
		return err
	}
	if runs(u) || u.ActiveState == "activating" || u.UnitFileState == "enabled" {
		t.Report(fmt.Sprintf("etcd is stopped and does not start at boot; its data stays in %s and is of no more use to "+
			"the cluster", c.DataDir), 0)
	}
	return nil
}

// refuseWhileListed refuses to stop a member that the others still count on, or about
// which none of them answers: its vote would be missing.
func (r *Role) refuseWhileListed(ctx context.Context, t *runner.Target) error {
	m := newMember(r, t.View)
	c, err := m.inspectPeers(ctx, t.Get)
	if err != nil {
		return runner.Refuse("etcd of %s is not stopped: the other members do not say whether it is off their list: %w",
			t.Host.Name, err)
	}
	if slices.ContainsFunc(c.listed, func(l api.Member) bool { return m.is(l, t.Host.Name) }) && !m.removedByThen(t) {
		return runner.Refuse("etcd of %s is not stopped: it is still a member, and the others count on it: "+
			"run remove-node.yml again", t.Host.Name)
	}
	return nil
}

// removedByThen says, in check mode, whether another host of the run would have removed
// this member by now.
func (m *member) removedByThen(t *runner.Target) bool {
	return t.Check &&
		slices.ContainsFunc(m.others(), func(o founding.Member) bool { return !slices.Contains(t.LeftOut, o.Name) })
}

// goneFor is how long a member at another address must be silent before it counts as
// gone. It is longer than a restart of etcd takes, also on a busy host.
const goneFor = 15 * time.Second

// removeStale removes the previous members of this host: one at its address whose data
// is gone, and one with its name at another address that does not answer.
func (m *member) removeStale(ctx context.Context, t *runner.Target, c *cluster) error {
	for _, l := range c.listed {
		here := l.At(m.me.Peer)
		if here && !l.Started() || !here && (l.Name != m.me.Name || m.inventoryHas(l)) {
			continue
		}
		if t.Unattended && !here && !m.terminated(l) {
			return runner.Refuse("etcd: %w", m.mayStillRun(l))
		}
		if err := t.Ensure(ctx, m.remove(l, here)); err != nil {
			return err
		}
	}
	return nil
}

func (m *member) alive(ctx context.Context, get api.Sender, l api.Member) bool {
	if s, _ := m.ask(ctx, get, l); s != nil {
		return true
	}
	return slices.ContainsFunc(m.peerAddresses(l), func(a runner.Address) bool {
		_, _, err := api.PeerMembers(ctx, get, a)
		var other *api.Refusal
		return err == nil || errors.As(err, &other)
	})
}

// remove removes a member. One at this host's own address does not run, which is known
// here; one at another address has to be silent for a while.
func (m *member) remove(l api.Member, here bool) modules.Module {
	return modules.Func{Name: "remove etcd member " + nameOf(l),
		Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
			c, err := m.inspectPeers(ctx, r.Get)
			if err != nil {
				return nil, err
			}
			if err := c.hasQuorum(); err != nil {
				return nil, runner.Refuse("etcd: %w; a member is removed only while the others have a quorum", err)
			}
			if c.healthy(l.ID) {
				return nil, refuseToRemove(l)
			}
			why := "its data is gone"
			if !here {
				why = "it does not answer at " + l.PeerURLs[0]
			}
			return &modules.Change{Summary: fmt.Sprintf("%s (id %x)", why, l.ID),
				Apply: func(ctx context.Context, h modules.Host) error {
					if !here {
						if err := m.waitSilent(ctx, h.Get, l); err != nil {
							return err
						}
					}
					return m.peers(h.Send).MemberRemove(ctx, l.ID)
				}}, nil
		}}
}

func (m *member) waitSilent(ctx context.Context, get api.Sender, l api.Member) error {
	for end := time.Now().Add(goneFor); time.Now().Before(end); {
		if m.alive(ctx, get, l) {
			return refuseToRemove(l)
		}
		if err := modules.Pause(ctx, 2*pollEvery); err != nil {
			return err
		}
	}
	return nil
}

func refuseToRemove(l api.Member) error {
	return runner.Refuse("etcd: %s answers at %s and is not removed; to have it removed, stop it first", nameOf(l),
		l.PeerURLs[0])
}
