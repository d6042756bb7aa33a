package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/runner"
)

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
	return modules.Func{Name: "remove etcd member " + nameOf(l), Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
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
		return &modules.Change{Summary: fmt.Sprintf("%s (id %x)", why, l.ID), Apply: func(ctx context.Context, h modules.Host) error {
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
	return runner.Refuse("etcd: %s answers at %s and is not removed; to have it removed, stop it first", nameOf(l), l.PeerURLs[0])
}
