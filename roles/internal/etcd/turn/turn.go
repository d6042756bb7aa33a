// Package turn implements the maintenance lock, which keeps the hosts of a cluster from interrupting a service at the
// same time. The lock is an etcd key under a lease. Hosts wait for it in a queue.
package turn

import (
	"context"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// The keys expire with the lease, soon after the host that holds it dies.
const (
	ttl         = 60 * time.Second
	readTimeout = 5 * time.Minute // for a lock that cannot be read
	pollEvery   = time.Second
	headStart   = 2 * time.Second // delay that lets a lower-ranked host, arriving at the same moment, queue first
)

// Take waits until this host holds its cluster's maintenance lock. The returned context is canceled when the lock is
// lost. Among hosts that arrive at the same time with --local, the lowest rank goes first. The string argument names
// the lock's purpose in messages.
func Take(ctx context.Context, t *runner.Target, etcd api.Client, what string, rank int,
) (context.Context, runner.Turn, error) {
	if len(etcd.Endpoints) == 0 {
		return nil, runner.Turn{}, runner.Refusing("cluster %s has no host in the group etcd", t.Cluster).
			Because("the maintenance lock needs etcd")
	}
	l := newLease(etcd, t.Cluster)
	if err := l.grant(ctx); err != nil {
		return nil, runner.Turn{}, runner.Refusing("cannot take the maintenance lock of cluster %s", t.Cluster).
			Because("etcd grants no lease (%v). Without the lock, hosts might act at the same time", err)
	}
	held, lose := context.WithCancelCause(ctx)
	// Keep the lease even if the run is canceled: its current step continues, and no other host may begin meanwhile.
	keeping, stop := context.WithCancel(context.WithoutCancel(ctx))
	kept := make(chan struct{})
	go func() {
		defer close(kept)
		l.keepAlive(keeping, lose)
	}()
	release := func() {
		lose(context.Canceled)
		stop()
		<-kept
		l.revoke(context.WithoutCancel(ctx))
	}
	q := queue{etcd: etcd, cluster: t.Cluster, lease: l.id, me: holder{Host: t.Host.Name, What: what}, rank: rank}
	if err := q.waitForLock(held, t); err != nil {
		release()
		return nil, runner.Turn{}, err
	}
	return held, runner.Turn{Confirm: l.confirmHeld, Release: release}, nil
}

// Gauge: the lease of the host ahead. That host ends its own work at a standstill, and its keys expire if it dies.
func (q queue) waitForLock(ctx context.Context, t *runner.Target) error {
	if err := q.enqueueHost(ctx); err != nil {
		return fmt.Errorf("cannot queue for the maintenance lock of cluster %s: %w", q.cluster, err)
	}
	if q.rank > 0 && t.Local { // otherwise the controller sends one host after the other, by rank
		if err := modules.Pause(ctx, headStart); err != nil {
			return err
		}
	}
	reported := ""
	for seen := time.Now(); ; {
		before, err := q.tryLock(ctx)
		if err == nil && before == "" {
			return nil
		}
		if err != nil {
			before = "etcd does not respond: " + err.Error()
		} else {
			seen = time.Now()
			gauge.Report(ctx, gauge.Reading{What: before, Pulse: seen.UnixNano()})
		}
		if before != reported {
			reported = before
			t.Skip(ctx, "maintenance lock of cluster "+q.cluster, "waits: "+before)
		}
		if time.Since(seen) > readTimeout {
			return runner.Refusing("waiting for the maintenance lock of cluster %s timed out after %s", q.cluster, readTimeout).
				Because("%s", before)
		}
		if err := modules.Pause(ctx, pollEvery); err != nil {
			return err
		}
	}
}
