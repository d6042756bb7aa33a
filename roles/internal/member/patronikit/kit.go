// Package patronikit has the steps on Patroni that all procedures share: pause, resume, start, stop, and the waits for
// a leader and for a member.
//
// Each wait goes on while a server copies, recovers or shuts down, and ends early on a certain cause. A state that a
// procedure makes on purpose is no cause: a pause, a stopped Patroni, missing data, another system identifier in etcd.
package patronikit

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Kit makes the steps of this host's member.
type Kit struct {
	// Password and Prefix, that of the cluster's keys in etcd, are needed only to pause, resume and start a primary.
	Password config.Secret
	Prefix   string
	Loop     time.Duration // Patroni's loop_wait

	target  *runner.Target
	server  postgres.Installation
	members []runner.Peer
}

const (
	// maxLoopWait is the loop_wait of the slowest preset.
	maxLoopWait = 20 * time.Second
	// fastPoll is for waits during which clients cannot write.
	fastPoll = 100 * time.Millisecond
)

// For returns the kit for the inventory's installation and all members.
func For(t *runner.Target) Kit {
	return Kit{Loop: maxLoopWait, target: t, server: postgres.Wanted(t.View), members: t.Group("postgres")}
}

// On returns the kit for another installation.
func (k Kit) On(server postgres.Installation) Kit {
	k.server = server
	return k
}

// Among returns a kit that queries only these members. Each lost host would cost a timeout at every poll.
func (k Kit) Among(members ...runner.Peer) Kit {
	k.members = members
	return k
}

// TakeSnapshot queries the kit's members.
func (k Kit) TakeSnapshot(ctx context.Context, r modules.Reader) rest.Snapshot {
	return rest.TakeSnapshot(ctx, r, k.members)
}

func (k Kit) apiOf(p runner.Peer) rest.API {
	api := rest.Of(p)
	api.Password = k.Password
	return api
}

// FindInstallation returns the installation that has the data, whose version may differ from the inventory's.
func FindInstallation(ctx context.Context, o *runner.Observer) (postgres.Installation, error) {
	i, err := postgres.Running(ctx, o)
	if i.Major == 0 {
		i = postgres.Wanted(o.View)
	}
	return i, err
}
