package failover

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/runner"
)

// etcdInterval is the time between two checks of where etcd's leader is. The first leaves a failover time to finish.
const etcdInterval = 10 * time.Second

// moveEtcdLeadership keeps etcd's leader off this host, which has PostgreSQL's. Losing both at once adds an election to
// the failover, and an etcd leader that wakes from a freeze may revoke the leases of the members that replaced it.
func (w *watch) moveEtcdLeadership(ctx context.Context, c *cluster) error {
	if time.Since(w.tenureBegan) < etcdInterval || time.Since(w.etcdMoved) < etcdInterval || c.settings.Pause.IsOn() {
		return nil
	}
	w.etcdMoved = time.Now()
	endpoints, err := listEtcdEndpoints(w.config)
	if err != nil {
		return err
	}
	own, _ := netip.ParseAddrPort(w.PostgreSQL.Address)
	at := slices.IndexFunc(endpoints, func(a runner.Address) bool { return a.Host.Addr() == own.Addr() })
	if at < 0 {
		return nil
	}
	local := api.New(w.web.send, endpoints[at])
	status, err := local.Status(ctx)
	if err != nil || !status.Leads() {
		return nil // status reports an etcd that is down
	}
	// Planned work moves the leadership itself, away from the member that it is about to stop.
	if _, isInMaintenance, err := w.etcd.Get(ctx, w.ownKey("turn")); err != nil || isInMaintenance {
		return err
	}
	target := w.findNearestFollower(ctx, slices.Delete(endpoints, at, at+1), status)
	if target == 0 {
		return nil
	}
	w.logf("moving etcd's leadership to member %s, away from the leader's host", api.Hex(target))
	return local.TransferLeadership(ctx, target)
}

// findNearestFollower returns the etcd member that is up to date and responds fastest, or 0.
func (m *member) findNearestFollower(ctx context.Context, endpoints []runner.Address, leader api.Status) (id uint64) {
	shortest := requestTimeout
	for _, endpoint := range endpoints {
		follower := api.New(m.web.send, endpoint)
		if follower.Health(ctx) != nil { // a learner fails too. It also opens the connection, whose time must not count
			continue
		}
		asked := time.Now()
		status, err := follower.Status(ctx)
		if took := time.Since(asked); err == nil && len(status.Errors) == 0 && status.Leader == leader.MemberID &&
			status.Index >= leader.Index && took < shortest {
			id, shortest = status.MemberID, took
		}
	}
	return id
}
