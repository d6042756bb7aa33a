//go:build integration || bench

package harness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// Leader returns the current leader, and waits for one if necessary.
func (c *Cluster) Leader(t *testing.T) *lab.Host {
	t.Helper()
	var leader *lab.Member
	Eventually(t, time.Minute, func(ctx context.Context) error {
		members, err := c.Members(ctx)
		if leader = lab.Leader(members); err == nil && leader == nil {
			err = errors.New("no leader")
		}
		return err
	})
	return c.Host(leader.Name)
}

// AwaitMembers waits until every database host is a running member, one of them the leader, the others streaming.
func (c *Cluster) AwaitMembers(t *testing.T, within time.Duration) []lab.Member {
	t.Helper()
	var members []lab.Member
	Eventually(t, within, func(ctx context.Context) (err error) {
		if members, err = c.Members(ctx); err != nil {
			return err
		}
		leader := lab.Leader(members)
		if leader == nil || len(members) != len(c.Databases()) {
			return fmt.Errorf("members: %+v", members)
		}
		for _, m := range members {
			if m.Timeline != leader.Timeline || (m.Name != leader.Name && m.State != "streaming") {
				return fmt.Errorf("%s is not streaming from the leader: %+v", m.Name, members)
			}
		}
		return nil
	})
	return members
}

// AwaitSyncReplica waits until a replica has the given Patroni role, which depends on the synchronous mode.
func (c *Cluster) AwaitSyncReplica(t *testing.T, role string) {
	t.Helper()
	c.awaitReplicaRole(t, role, func(lab.Member) bool { return true })
}

// AwaitSyncReplicaNamed waits until the named replica is synchronous. Only then can it be promoted.
func (c *Cluster) AwaitSyncReplicaNamed(t *testing.T, name string) {
	t.Helper()
	c.awaitReplicaRole(t, "quorum_standby", func(m lab.Member) bool { return m.Name == name })
}

func (c *Cluster) awaitReplicaRole(t *testing.T, role string, is func(lab.Member) bool) {
	t.Helper()
	c.AwaitMembers(t, 2*time.Minute)
	Eventually(t, time.Minute, func(ctx context.Context) error {
		members, err := c.Members(ctx)
		if err == nil && !slices.ContainsFunc(members, func(m lab.Member) bool { return m.Role == role && is(m) }) {
			err = fmt.Errorf("no such %s among %+v", role, members)
		}
		return err
	})
}

// CheckHealthy checks that every replica streams from the leader, and that pgrun status reports no fault.
func (c *Cluster) CheckHealthy(t *testing.T) {
	t.Helper()
	c.AwaitMembers(t, 2*time.Minute)
	Run(t, "status", "-i", c.Inventory()).Want(t, 0)
}
