package virtual

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/base/poll"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/runner"
)

// lingerTimeout is how long the sessions of a balancer that leaves for good may last. It delays no client, since
// HAProxy has closed its ports by then.
const lingerTimeout = 30 * time.Second

// ListProxyUnits returns the services of a balancer that clients connect to.
func ListProxyUnits(host runner.Peer) []string {
	p := listProxies(host)
	return slices.Concat(p.poolers, p.others)
}

// IsServing reports whether any of them runs on this balancer.
func IsServing(ctx context.Context, o *runner.Observer) (bool, error) {
	running, err := footprint.SelectUnits(ctx, o, ListProxyUnits(o.Host), (*modules.Unit).Running)
	return len(running) > 0, err
}

// Retire takes a balancer out of service. It hands the virtual IPs over, and then drains the sessions at the host's own
// address. The proxies are stopped, but not disabled.
func Retire(ctx context.Context, t *runner.Target) error {
	if published, has := Of(t.Host); has {
		if err := Evacuate(ctx, t); err != nil {
			return err
		}
		if err := t.Ensure(ctx, footprint.StopUnit(published.Mover().Unit)); err != nil {
			return err
		}
	}
	if serves, err := IsServing(ctx, t.Observer); err != nil || !serves {
		return err
	}
	t.Plan(0, "%s accepts no new clients; its sessions are closed after %.0f s at most", t.Host.Name,
		lingerTimeout.Seconds())
	return t.Ensure(ctx, modules.Always("drain the balancer", modules.Change{
		Label: modules.Verb("close").Of("the ports for clients, and then their sessions"), Summary: "the host leaves",
		Deadline: lingerTimeout + time.Minute, Apply: listProxies(t.Host).drain,
	}))
}

// drain stops the poolers first, since their transactions pass through HAProxy.
func (p proxies) drain(ctx context.Context, h modules.Host) error {
	if err := (proxies{poolers: p.poolers}).stop(ctx, h); err != nil {
		return err
	}
	for _, unit := range p.others {
		if err := stopSoftly(ctx, h, unit); err != nil {
			return err
		}
	}
	// systemd starts a service again that has exited or was killed.
	return runSystemctl(ctx, h, slices.Concat(p.poolers, p.others), "stop")
}

// stopSoftly has HAProxy close its ports, and exit with its last session.
//
// Bounded: on purpose, since a session may last for ever.
func stopSoftly(ctx context.Context, h modules.Host, name string) error {
	before, err := h.Unit(ctx, name)
	if err != nil || before.MainPID == 0 {
		return err
	}
	if err := runSystemctl(ctx, h, []string{name}, "kill", "--kill-who=main", "--signal=USR1"); err != nil {
		return err
	}
	err = poll.Until(ctx, modules.Pause, 100*time.Millisecond, lingerTimeout, func() (bool, error) {
		now, err := h.Unit(ctx, name)
		return err == nil && now.MainPID != before.MainPID, err
	})
	if errors.Is(err, poll.ErrTimeout) {
		_ = runSystemctl(ctx, h, []string{name}, "kill", "--signal=TERM") // it fails if HAProxy has just exited
		return nil
	}
	return err
}
