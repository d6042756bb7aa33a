// Package pooling holds what PgBouncer must agree on with HAProxy and with the leader.
package pooling

import (
	"time"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// Role is the name of the role that publishes [Published].
const Role = "pgbouncer"

// Published is what a pooler on a balancer shares with HAProxy.
type Published struct{ WaitForFailover bool }

// electionTime is added to a failover if the lost host was etcd's leader too.
const electionTime = 5 * time.Second

// MaxWait returns how long the clients of this host's pooler wait for a leader, or 0 if they do not wait. It also
// covers the pause for planned work, during which the same timeouts run.
func MaxWait(v *runner.View) time.Duration {
	if pooler, _ := runner.Published[Published](v.Host, Role); !pooler.WaitForFailover {
		return 0
	}
	member, _ := rest.PublishedBy(v.First("postgres"))
	return max(member.Failover, platform.HoldLimit) + electionTime
}
