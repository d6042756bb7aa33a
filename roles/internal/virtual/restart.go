package virtual

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const (
	// takeoverTimeout is how long another balancer may take to respond at the virtual IPs. It is notified immediately when
	// this one releases them.
	takeoverTimeout = 5 * time.Second
	connectTimeout  = 2 * time.Second // a balancer on the same network responds within milliseconds
)

// Rank returns this balancer's position in a rolling restart. The holder of the virtual IPs goes last, so that the
// addresses move only once, to a balancer that has already been restarted.
func Rank(ctx context.Context, o *runner.Observer) (int, error) {
	published, has := Of(o.Host)
	if !has {
		return 0, nil
	}
	holds, err := published.Holds(ctx, o)
	if holds {
		return 1, err
	}
	return 0, err
}

// Restart restarts a service that clients reach through the virtual IPs. If this host holds the virtual IPs, Restart
// first moves them to another balancer, which is faster than a failover.
func Restart(ctx context.Context, t *runner.Target, unit modules.Restart) error {
	published, has := Of(t.Host)
	others := Others(t.View)
	if !has || len(others) == 0 {
		return t.Ensure(ctx, unit)
	}
	// The handover and the restart form one step, because a step always runs to completion. An interrupted run therefore
	// cannot leave keepalived or Pacemaker stopped.
	return t.Ensure(ctx, modules.Func{Name: unit.String(), Find: func(
		ctx context.Context, r modules.Reader,
	) (*modules.Change, error) {
		change, err := unit.Check(ctx, r)
		if err != nil || change == nil {
			return change, err
		}
		holds, err := published.Holds(ctx, r)
		if err != nil || !holds {
			return change, err
		}
		restart := change.Apply
		change.Summary += "; another balancer takes " + published.String() + " first"
		change.Label.Object += " after moving " + published.String() + " to another balancer"
		change.Deadline += time.Minute
		change.Apply = func(ctx context.Context, h modules.Host) error {
			return published.withHandover(ctx, h, others, restart)
		}
		return change, nil
	}})
}

// withHandover hands the virtual IPs to another balancer, and then calls the given function.
//
// Bounded: one election among the balancers.
func (t Told) withHandover(ctx context.Context, h modules.Host, others []runner.Peer,
	do func(context.Context, modules.Host) error) error {
	answers := func(p runner.Peer) bool {
		other, _ := Of(p)
		return other.Serves(ctx, h, p.Address)
	}
	if !slices.ContainsFunc(others, answers) {
		return modules.Hint(fmt.Errorf("no other balancer responds, so none could take over the virtual IPs %s", t),
			"repair one of the other balancers, then run the same command again")
	}
	if err := h.Job(ctx, t.Mover().Unit, "stop"); err != nil {
		return err
	}
	err := modules.Wait(ctx, h, modules.Until{Name: "another balancer has " + t.String(), Deadline: takeoverTimeout,
		Every: 100 * time.Millisecond, Met: t.checkMoved})
	if err == nil {
		err = do(ctx, h)
	}
	return errors.Join(err, h.Job(context.WithoutCancel(ctx), t.Mover().Unit, "start"))
}

// checkMoved returns "" once the virtual IPs are on another host and respond there.
func (t Told) checkMoved(ctx context.Context, r modules.Reader) (string, error) {
	if holds, err := t.Holds(ctx, r); err != nil || holds {
		return "this host still has " + t.String(), err
	}
	return t.Silent(ctx, r), nil
}

// Others returns the other balancers that can take the addresses.
func Others(v *runner.View) []runner.Peer {
	return slices.DeleteFunc(v.Group("balancers"), func(p runner.Peer) bool {
		_, has := Of(p)
		return !has || p.Name == v.Host.Name
	})
}

// statsRequest returns a request that only opens a TCP connection to HAProxy's statistics port. An accepted connection
// shows that HAProxy is running. No HTTP request is sent, because only the target host knows whether the port uses TLS.
func statsRequest(address netip.Addr, port int) modules.Request {
	return modules.Request{URL: "tcp://" + netip.AddrPortFrom(address, uint16(port)).String(), Deadline: connectTimeout}
}

// OwnDoors returns a balancer's own HAProxy endpoints for writes, which do not depend on who holds the virtual IPs.
func OwnDoors(p runner.Peer) []string {
	var list []string
	for _, endpoint := range p.Doors(runner.DoorWrites) {
		if endpoint.Rank == 0 && !endpoint.Shared {
			list = append(list, netip.AddrPortFrom(endpoint.Address, uint16(endpoint.Port)).String())
		}
	}
	return list
}
