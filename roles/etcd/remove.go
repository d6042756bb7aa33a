package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/etcd/founding"
	"github.com/pgrun/pgrun/roles/internal/removevars"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/runner"
)

// removal describes the removal of a member, as seen by one of the remaining members.
type removal struct {
	*member
	cluster   *cluster
	departing api.Member
	found     bool
}

// planRemoval looks up the member to remove in the cluster. It returns nil on hosts that are not involved in the
// removal.
func (r *Role) planRemoval(ctx context.Context, o *runner.Observer) (*removal, error) {
	host := removevars.Departing(o)
	if !o.Host.In(Name) || o.Host.Name == host {
		return nil, nil
	}
	m := newMember(r, o.View)
	m.departing = host
	c, err := m.inspectCluster(ctx, o.Get)
	if err != nil {
		return nil, m.refuseRemovalWithoutQuorum(ctx, o, err)
	}
	if len(c.healthyVoters()) == 0 { // etcd 3.4 lists its members without a quorum
		return nil, m.refuseRemovalWithoutQuorum(ctx, o, c.checkQuorum())
	}
	d := &removal{member: m, cluster: c}
	i := slices.IndexFunc(c.listed, func(l api.Member) bool { return m.matchesHost(l, host) })
	if d.found = i >= 0; d.found {
		d.departing = c.listed[i]
	}
	return d, nil
}

func (m *member) refuseRemovalWithoutQuorum(ctx context.Context, o *runner.Observer, cause error) error {
	absent := m.findAbsentVoters(o, founding.Gather(ctx, o.Get, o.Cluster, m.members))
	if absent.preventsQuorum(absent.lost, absent.stopped) {
		return absent.refuse(o.View)
	}
	return runner.Refusing("cannot remove a member without a healthy quorum").Because("%v", cause).
		Next("see `pgrun status`")
}

func (r *Role) checkRemoval(ctx context.Context, t *runner.Target) error {
	d, err := r.planRemoval(ctx, t.Observer)
	if err != nil || d == nil {
		return err
	}
	return d.checkSafe()
}

func (d *removal) checkSafe() error {
	if !d.found {
		return nil
	}
	if err := d.cluster.checkRemovable(d.departing); err != nil {
		return runner.Refusing("refused to remove %s", nameOf(d.departing)).Because("%v", err)
	}
	return nil
}

// checkRemovable returns nil if the remaining members would keep a quorum. To remove an unhealthy member, a majority of
// the remaining members must be healthy. To remove a healthy member, all must be healthy.
func (c *cluster) checkRemovable(departing api.Member) error {
	if err := c.checkQuorum(); err != nil {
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
		if !c.isHealthy(l.ID) {
			down = append(down, nameOf(l)+": "+c.unhealthy[l.ID])
		}
	}
	switch {
	case len(left) == 0:
		return errors.New("it is the only member, and without etcd Patroni has no leader")
	case len(left)-len(down) < len(left)/2+1:
		return fmt.Errorf("of the %d remaining members, too few are healthy for a quorum (%s). Bring the unhealthy "+
			"members back first",
			len(left), strings.Join(down, "; "))
	case c.isHealthy(departing.ID) && len(down) > 0:
		return fmt.Errorf("it is healthy, but another member is not (%s). Bring the unhealthy member back, or "+
			"remove it first",
			strings.Join(down, "; "))
	}
	return nil
}

func (r *Role) removeDue(ctx context.Context, o *runner.Observer) (string, error) {
	d, err := r.planRemoval(ctx, o)
	if err != nil || d == nil || !d.found {
		return "", err
	}
	return nameOf(d.departing) + " is still a member", nil
}

// removeGate checks that the cluster has a quorum without the departing member. It runs before and after the removal.
func (r *Role) removeGate(ctx context.Context, o *runner.Observer) error {
	d, err := r.planRemoval(ctx, o)
	if err != nil || d == nil {
		return err
	}
	if !d.found {
		if err := d.cluster.checkQuorum(); err != nil {
			return runner.Refusing("etcd: %w", err)
		}
	}
	return d.checkSafe()
}

// removeMember removes the departing member from the cluster. If that member is the leader, it transfers leadership
// first, so that lease renewals do not have to wait for an election.
func (r *Role) removeMember(ctx context.Context, t *runner.Target) error {
	d, err := r.planRemoval(ctx, t.Observer)
	if err != nil || d == nil || !d.found {
		return err
	}
	if leader, err := d.cluster.agreedLeader(); err == nil && leader == d.departing.ID && d.cluster.isHealthy(leader) {
		if err := t.Ensure(ctx, d.transferStep()); err != nil {
			return err
		}
	}
	if err := t.Ensure(ctx, d.removeStep()); err != nil || t.Check {
		return err
	}
	t.ReportValues(fmt.Sprintf("%s is no longer a member of etcd; the members are %s", nameOf(d.departing),
		strings.Join(d.remainingVoters(), ", ")), 0, values.List("members", d.remainingVoters()))
	if n := len(d.remainingVoters()); n%2 == 0 {
		t.Warn("etcd has %d members now, of which %d may fail; with one more member, %d may fail", n, (n-1)/2,
			n/2)
	}
	return nil
}

func (d *removal) remainingVoters() []string {
	var left []string
	for _, l := range d.cluster.voters() {
		if l.ID != d.departing.ID {
			left = append(left, nameOf(l))
		}
	}
	return left
}

func (d *removal) transferStep() modules.Module {
	return modules.Func{Name: "transfer etcd leadership", Find: func(ctx context.Context, r modules.Reader) (
		*modules.Change, error,
	) {
		successor, ok := d.cluster.pickSuccessor(d.departing.ID, d.findPrimaryHost(ctx, r))
		address, asked := d.clientAddress(d.departing)
		if !ok || !asked {
			return nil, nil
		}
		there := *d.member
		there.me = founding.Member{Name: nameOf(d.departing), Client: address}
		return there.transferChange(successor), nil
	}}
}

func (d *removal) removeStep() modules.Module {
	return modules.Always("remove etcd member "+nameOf(d.departing), modules.Change{
		Label:   modules.VerbRemove.Of(fmt.Sprintf("etcd member %s (id %x)", nameOf(d.departing), d.departing.ID)),
		Summary: fmt.Sprintf("id %x", d.departing.ID),
		Apply: func(ctx context.Context, h modules.Host) error {
			return d.clusterClient(h.Send).MemberRemove(ctx, d.departing.ID)
		},
	})
}

// leaveCluster stops and disables etcd on the departing host once the others have removed its member. It keeps the
// data.
func (r *Role) leaveCluster(ctx context.Context, t *runner.Target) error {
	if t.Host.Name != removevars.Departing(t.Observer) {
		return nil
	}
	c, err := readHostConfig(ctx, t)
	if err != nil || c.Token != t.Cluster { // no etcd here, or it belongs to another cluster
		return err
	}
	u, err := t.Unit(ctx, unit)
	if err != nil {
		return err
	}
	if isRunning(u) {
		if err := r.refuseWhileListed(ctx, t); err != nil {
			return err
		}
	}
	stopped := modules.Service{Name: unit, Stopped: true, Disabled: true, Deadline: settleTimeout}
	if err := t.Ensure(ctx, stopped); err != nil || t.Check {
		return err
	}
	if isRunning(u) || u.ActiveState == "activating" || u.UnitFileState == "enabled" {
		t.Report(fmt.Sprintf("etcd is stopped and does not start at boot; its data stays in %s and the cluster no longer "+
			"needs it", c.DataDir), 0)
	}
	return nil
}

// refuseWhileListed allows etcd to be stopped only after the other members confirm that this member was removed. A
// member that is still listed counts toward the quorum.
func (r *Role) refuseWhileListed(ctx context.Context, t *runner.Target) error {
	m := newMember(r, t.View)
	c, err := m.inspectPeers(ctx, t.Get)
	if err != nil {
		return runner.Refusing("refused to stop etcd on %s", t.Host.Name).
			Because("the other members cannot confirm that it was removed: %v", err)
	}
	if slices.ContainsFunc(c.listed, func(l api.Member) bool { return m.matchesHost(l, t.Host.Name) }) &&
		!m.wouldBeRemoved(t) {
		return runner.Refusing("refused to stop etcd on %s", t.Host.Name).
			Because("it is still a member, and the others need its vote").Next("run remove-node.yml again")
	}
	return nil
}

// wouldBeRemoved reports, in check mode, whether another host in the run would have removed this member by now.
func (m *member) wouldBeRemoved(t *runner.Target) bool {
	return t.Check &&
		slices.ContainsFunc(m.otherMembers(), func(o founding.Member) bool { return !slices.Contains(t.LeftOut, o.Name) })
}

// goneAfter is how long a member at another address must be unreachable before it counts as gone. It is longer than an
// etcd restart takes, even on a busy host.
const goneAfter = 15 * time.Second

// removeStale removes this host's outdated entries from the member list. An entry is outdated if it has this host's
// address but the data is gone, or if it has this host's name but another, unreachable address.
func (m *member) removeStale(ctx context.Context, t *runner.Target, c *cluster) error {
	for _, l := range c.listed {
		here := l.At(m.me.Peer)
		if here && !l.Started() || !here && (l.Name != m.me.Name || m.inventoryHas(l)) {
			continue
		}
		if t.Unattended && !here && !m.isTerminated(l) {
			return m.predecessorError(l)
		}
		if err := t.Ensure(ctx, m.removeStaleStep(l, here)); err != nil {
			return err
		}
	}
	return nil
}

func (m *member) isAlive(ctx context.Context, get api.Sender, l api.Member) bool {
	if s, _ := m.probeMember(ctx, get, l); s != nil {
		return true
	}
	return slices.ContainsFunc(m.peerAddresses(l), func(a runner.Address) bool {
		_, _, err := api.PeerMembers(ctx, get, a)
		var other *api.Refusal
		return err == nil || errors.As(err, &other)
	})
}

// removeStaleStep returns a step that removes the outdated entry l from the member list. The boolean argument is true
// if l has this host's address.
func (m *member) removeStaleStep(l api.Member, here bool) modules.Module {
	return modules.Func{Name: "remove etcd member " + nameOf(l),
		Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
			c, err := m.inspectPeers(ctx, r.Get)
			if err != nil {
				return nil, err
			}
			if err := c.checkQuorum(); err != nil {
				return nil, runner.Refusing("removing a member requires a quorum of the other members").Because("%v", err)
			}
			if c.isHealthy(l.ID) {
				return nil, refuseToRemove(l)
			}
			why := "its data is gone"
			if !here {
				why = "it does not respond at " + l.PeerURLs[0]
			}
			return &modules.Change{
				Label:   modules.VerbRemove.Of(fmt.Sprintf("etcd member %s (id %x)", nameOf(l), l.ID)).Because(why),
				Summary: fmt.Sprintf("%s (id %x)", why, l.ID),
				Apply: func(ctx context.Context, h modules.Host) error {
					// etcd on this host is known to be stopped. A member elsewhere may be down only briefly, so check that it stays
					// unreachable.
					if !here {
						if err := m.confirmUnreachable(ctx, h.Get, l); err != nil {
							return err
						}
					}
					return m.peersClient(h.Send).MemberRemove(ctx, l.ID)
				},
			}, nil
		}}
}

// Bounded: it watches for a fixed time.
func (m *member) confirmUnreachable(ctx context.Context, get api.Sender, l api.Member) error {
	for end := time.Now().Add(goneAfter); time.Now().Before(end); {
		if m.isAlive(ctx, get, l) {
			return refuseToRemove(l)
		}
		if err := modules.Pause(ctx, 2*pollEvery); err != nil {
			return err
		}
	}
	return nil
}

func refuseToRemove(l api.Member) error {
	return runner.Refusing("%s responds at %s, so pgrun refuses to remove it", nameOf(l), l.PeerURLs[0]).
		Next("stop it first")
}
