package drill

import (
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/service/drillkit"
	"github.com/pgrun/pgrun/runner"
)

// adaptTiming returns the drill with IsEarly set only if the watch reacts to this run's fault. The watch needs
// synchronous commits, and leaves a crash to Patroni if the inventory has its own primary_start_timeout.
func (d Drill) adaptTiming(o *runner.Observer) Drill {
	if !d.Gate(o.View).Synchronous || d.Timing.AwaitsRestart && drillkit.Killed(o) == drillkit.Leader {
		d.Timing.IsEarly = false
	}
	return d
}

// memberDowntime returns how long a member is kept down: until its keys in etcd have expired, or for the promised
// outage if the leader key is released early. A leader that came back sooner would hide a failover that is too slow.
func (d Drill) memberDowntime(what string) time.Duration {
	if killsLeader(what) && d.Timing.IsEarly {
		return d.Timing.PromisedFailover()
	}
	return time.Duration(d.Timing.TTL)*time.Second + d.Timing.Loops(2)
}

// How long clients may be unable to write when something other than the leader is lost.
const (
	// balancerPromise is how long another balancer may take to acquire the virtual IP, or systemd to restart the only
	// balancer.
	balancerPromise = 10 * time.Second
	// etcdPromise allows for an etcd leader election. Patroni's leader keeps running meanwhile.
	etcdPromise = 5 * time.Second
)

// promisedOutage returns the longest write outage that pgrun promises, and what that limit is based on.
func (d Drill) promisedOutage(what string) (time.Duration, string) {
	switch what {
	case drillkit.Balancer:
		return balancerPromise, "when a balancer is lost"
	case drillkit.Etcd:
		return etcdPromise, "when etcd elects another leader"
	case drillkit.Replica: // the leader replaces a synchronous replica in its HA loop, with or without the watch
		return max(d.Timing.PromisedFailover(), d.Timing.Loops(2)), "by patroni.rto: " + d.Timing.RTO
	}
	return d.Timing.PromisedFailover(), "by patroni.rto: " + d.Timing.RTO
}

// describeOutage formats the measured outage next to the promised maximum.
func (d Drill) describeOutage(what string, gap time.Duration) string {
	promised, by := d.promisedOutage(what)
	return fmt.Sprintf("clients could not write for %s (the promise is at most %s, %s)", formatMeasured(gap),
		formatLimit(promised), by)
}

// brokenPromises describes how the drill's result violates the limits on outage and data loss.
func (d Drill) brokenPromises(what string, gap time.Duration, lost int, v *runner.View) string {
	var list []string
	if promised, _ := d.promisedOutage(what); gap > promised {
		list = append(list, d.describeOutage(what, gap))
	}
	// Without synchronous replication, losing the last commits of a killed leader is not a violation.
	if lost > 0 && (!killsLeader(what) || d.Gate(v).Synchronous) {
		list = append(list, fmt.Sprintf("%d acknowledged rows are lost", lost))
	}
	return strings.Join(list, "; ")
}

// formatLimit formats a configured duration, without rounding.
func formatLimit(d time.Duration) string { return fmt.Sprintf("%g s", d.Seconds()) }

func formatMeasured(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }
