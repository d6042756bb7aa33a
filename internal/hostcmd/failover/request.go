package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/pgrun/pgrun/internal/hostcmd/failover/rules"
)

// ExitUnproved is the exit code of request-failover if no replica is known to have every acknowledged commit.
const ExitUnproved = 3

// requestFailover takes the leader key from the member named from, unless that has lost it. to may be "".
func (m *member) requestFailover(ctx context.Context, from, to string, isForced bool) (code int, err error) {
	for range 5 { // the leader may change /sync meanwhile
		c, err := m.readCluster(ctx)
		if err != nil {
			return 1, err
		}
		if c.holder != from {
			return 0, nil
		}
		replicas := m.listReplicas(ctx, c, func(string) bool { return true })
		successor, isProvable := chooseRequested(c.State, replicas, to)
		switch {
		case successor == "":
			return 1, fmt.Errorf("%s does not run, lags too much, or is excluded by a tag", cmp.Or(to, "each replica"))
		case !isProvable && !isForced:
			return ExitUnproved, fmt.Errorf("%s may lack acknowledged commits", successor)
		}
		isWritten, err := m.handOver(ctx, c, successor,
			handover{Reason: ReasonRequested, IsForced: !isProvable, Named: to})
		if err != nil {
			return 1, err
		}
		if isWritten {
			return 0, nil
		}
	}
	return 1, errors.New("the cluster's keys in etcd keep changing")
}

// chooseRequested returns the replica to promote, and whether a proof can succeed.
func chooseRequested(s rules.State, replicas []rules.Replica, to string) (successor string, isProvable bool) {
	for i := range replicas {
		replicas[i].CanLead = replicas[i].CanLead && (to == "" || replicas[i].Name == to)
	}
	if successor := s.ChooseSuccessor(replicas); successor != "" {
		return successor, true
	}
	return rules.ChooseBest(replicas), false
}
