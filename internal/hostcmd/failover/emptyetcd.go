package failover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/failover/rules"
	"github.com/pgrun/pgrun/internal/pg/wal"
)

// In an etcd that was emptied, the first Patroni to start wins the election. Nothing says who the voters were, so only
// all members together are known to have every commit.

// settleTime is how long the members' positions must stand still. A server that has just started replays its own WAL.
const settleTime = time.Second

// positionSum tells when the positions of the members have settled.
type positionSum struct {
	sum   wal.LSN
	since time.Time
}

func (c *cluster) isEmptied() bool {
	_, hasHistory := c.keys["history"]
	return c.Term.Leader == "" && c.Sync.Leader == "" && !hasHistory
}

// compareAll returns nil once every member has reported a position, and none is ahead of the candidate.
func (p *proof) compareAll(ctx context.Context, c *cluster, candidate rules.Replica, others []rules.Replica) error {
	// These procedures empty etcd on purpose, and choose the leader themselves.
	for _, state := range []string{procedureKey, "rebuild"} {
		if _, exists, err := p.etcd.Get(ctx, p.ownKey(state)); err != nil || exists {
			return err
		}
	}
	// The REST API admits exactly the inventory's members.
	if size := len(p.RestAPI.Allowlist); len(others)+1 < size {
		return fmt.Errorf("etcd has lost the cluster's state, and only %d of %d members have reported their WAL "+
			"position: start Patroni on the others", len(others)+1, size)
	}
	sum := candidate.Position.LSN
	for _, r := range others {
		sum += r.Position.LSN
	}
	if sum != p.positionSum.sum {
		p.positionSum = positionSum{sum, time.Now()}
	}
	if time.Since(p.positionSum.since) < settleTime {
		return errors.New("the members are replaying their WAL")
	}
	ahead := slices.DeleteFunc(slices.Clone(others), func(r rules.Replica) bool {
		return !r.Position.IsAhead(candidate.Position)
	})
	if len(ahead) == 0 {
		return nil
	}
	if successor := rules.ChooseBest(ahead); successor != "" {
		return p.passKey(ctx, c, successor, "it has more WAL")
	}
	return fmt.Errorf("%s has more WAL than this member, but may not be promoted", ahead[0].Name)
}
