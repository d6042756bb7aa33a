package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/roles/internal/etcd/founding"
	"github.com/pgrun/pgrun/roles/internal/removevars"
	"github.com/pgrun/pgrun/runner"
)

// maxLag is how many log entries a member may be behind the leader. It is not 0, because clients keep writing while the
// members are queried.
const maxLag = 500

// cluster is the state of the running cluster, as reported by its members.
type cluster struct {
	id        uint64
	listed    []api.Member
	status    map[uint64]api.Status // of the members that respond
	unhealthy map[uint64]string     // why a member is unhealthy; "" if it is healthy
}

// inspectCluster gets the member list from one member, then queries the status of all members concurrently.
func (m *member) inspectCluster(ctx context.Context, get api.Sender) (*cluster, error) {
	etcd := m.clusterClient(get)
	etcd.Deadline = api.ShortDeadline
	id, listed, err := etcd.Members(ctx)
	if err != nil {
		return nil, err
	}
	c := &cluster{id: id, listed: listed, status: map[uint64]api.Status{}, unhealthy: map[uint64]string{}}
	var (
		lock  sync.Mutex
		group sync.WaitGroup
	)
	for _, l := range listed {
		group.Go(func() {
			s, reason := m.probeMember(ctx, get, l)
			lock.Lock()
			defer lock.Unlock()
			if s != nil {
				c.status[l.ID] = *s
			}
			c.unhealthy[l.ID] = reason
		})
	}
	group.Wait()
	return c, nil
}

// probeMember returns a member's status (nil if it does not respond) and the reason why it is unhealthy ("" if it is
// healthy).
func (m *member) probeMember(ctx context.Context, get api.Sender, l api.Member) (s *api.Status, reason string) {
	if !l.Started() {
		return nil, "never started"
	}
	address, ok := m.clientAddress(l)
	if !ok {
		return nil, "the inventory does not have its address"
	}
	etcd := api.New(get, address)
	etcd.Deadline = api.ShortDeadline
	status, err := etcd.Status(ctx)
	if err != nil {
		return nil, err.Error()
	}
	if l.Learner { // the health check is meaningless: a learner serves no linearizable reads
		return &status, "a learner"
	}
	if err := api.New(get, address).Health(ctx); err != nil {
		return &status, err.Error()
	}
	return &status, ""
}

func (c *cluster) isHealthy(id uint64) bool {
	reason, listed := c.unhealthy[id]
	return listed && reason == ""
}

func (c *cluster) findByPeer(peer runner.Address) (api.Member, bool) {
	i := slices.IndexFunc(c.listed, func(l api.Member) bool { return l.At(peer) })
	if i < 0 {
		return api.Member{}, false
	}
	return c.listed[i], true
}

func (c *cluster) voters() []api.Member {
	return slices.DeleteFunc(slices.Clone(c.listed), func(l api.Member) bool { return l.Learner })
}

func (c *cluster) healthyVoters() []api.Member {
	return slices.DeleteFunc(c.voters(), func(l api.Member) bool { return !c.isHealthy(l.ID) })
}

// agreedLeader returns the leader that all responding voters agree on.
func (c *cluster) agreedLeader() (uint64, error) {
	var leader uint64
	for _, l := range c.voters() {
		s, ok := c.status[l.ID]
		switch {
		case !ok:
		case s.Leader == 0:
			return 0, fmt.Errorf("%s has no leader", nameOf(l))
		case leader != 0 && s.Leader != leader:
			return 0, errors.New("the members disagree about the leader")
		default:
			leader = s.Leader
		}
	}
	if leader == 0 {
		return 0, errors.New("no member is the leader")
	}
	return leader, nil
}

// checkAllHealthy returns nil if it is safe to restart any one member: all members are healthy voters of the same
// cluster, follow the same leader and have caught up with its log.
func (c *cluster) checkAllHealthy() error {
	for _, l := range c.listed {
		if l.Learner {
			return fmt.Errorf("%s is still a learner", nameOf(l))
		}
		if !c.isHealthy(l.ID) {
			return fmt.Errorf("%s is not healthy: %s", nameOf(l), c.unhealthy[l.ID])
		}
		s := c.status[l.ID]
		if s.ClusterID != c.id {
			return fmt.Errorf("%s belongs to another cluster (%x, not %x)", nameOf(l), s.ClusterID, c.id)
		}
		if len(s.Errors) > 0 {
			return fmt.Errorf("%s reports %q", nameOf(l), s.Errors)
		}
	}
	leader, err := c.agreedLeader()
	if err != nil {
		return err
	}
	for _, l := range c.listed {
		if applied, index := c.status[l.ID].Applied, c.status[leader].Index; applied+maxLag < index {
			return fmt.Errorf("%s has applied entry %d, but the leader is at entry %d", nameOf(l), applied, index)
		}
	}
	return nil
}

// checkQuorum returns nil if the healthy voters are a majority, which etcd requires for membership changes.
func (c *cluster) checkQuorum() error {
	if n, all := len(c.healthyVoters()), len(c.voters()); n < all/2+1 {
		return fmt.Errorf("only %d of %d etcd members are healthy", n, all)
	}
	_, err := c.agreedLeader()
	return err
}

func nameOf(l api.Member) string {
	if l.Name != "" {
		return naming.Shown(l.Name)
	}
	if len(l.PeerURLs) > 0 {
		return "the member at " + formatPeerURLs(l)
	}
	return "member " + api.Hex(l.ID)
}

// gateAllHealthy refuses unless all members are healthy. It guards actions that briefly stop a member.
func (m *member) gateAllHealthy(ctx context.Context, o *runner.Observer) error {
	return m.runGate(ctx, o, (*cluster).checkAllHealthy)
}

func (r *Role) gateQuorum(ctx context.Context, o *runner.Observer) error {
	return newMember(r, o.View).runGate(ctx, o, (*cluster).checkQuorum)
}

func (m *member) runGate(ctx context.Context, o *runner.Observer, pass func(*cluster) error) error {
	c, err := m.inspectCluster(ctx, o.Get)
	if err != nil {
		return runner.Refusing("etcd: %w", err)
	}
	if err := m.refuseExtraMembers(c.listed, removevars.Departing(o)); err != nil {
		return err
	}
	if err := pass(c); err != nil {
		return runner.Refusing("etcd: %w", err)
	}
	return nil
}

func (m *member) inventoryHas(l api.Member) bool {
	return slices.ContainsFunc(m.members, func(known founding.Member) bool { return l.At(known.Peer) })
}
