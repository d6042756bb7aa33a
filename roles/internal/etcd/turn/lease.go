package turn

import (
	"context"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
)

// lease is the etcd lease under which a host queues for and holds the maintenance lock.
type lease struct {
	etcd    api.Client
	cluster string
	id      api.Lease
	granted time.Time

	renewal   time.Duration // between two renewals
	retry     time.Duration // after a renewal that failed
	lostAfter time.Duration // the lock counts as lost after this long without a renewal; less than the TTL
}

func newLease(etcd api.Client, cluster string) *lease {
	return &lease{etcd: etcd, cluster: cluster, renewal: 15 * time.Second, retry: pollEvery, lostAfter: 45 * time.Second}
}

func (l *lease) grant(ctx context.Context) (err error) {
	l.granted = time.Now()
	l.id, err = l.etcd.Grant(ctx, ttl)
	return err
}

// keepAlive renews the lease until the context is done. If the lease is lost, it calls the cancel function, so that
// this host stops its work before another host can take the lock.
//
// Bounded: each renewal is one request, and their number has no limit.
func (l *lease) keepAlive(ctx context.Context, lose context.CancelCauseFunc) {
	last := l.granted
	for wait := l.renewal; modules.Pause(ctx, wait) == nil; {
		began := time.Now() // etcd restarts the TTL at some point between now and its response
		gone, err := l.renew(ctx)
		switch {
		case gone:
			lose(l.expiredError())
			return
		case err == nil:
			last, wait = began, l.renewal
		case time.Since(last) > l.lostAfter-l.retry:
			lose(fmt.Errorf("the maintenance lock of cluster %s was lost: its lease could not be renewed for %s: %w", l.cluster,
				l.lostAfter, err))
			return
		default:
			wait = l.retry
		}
	}
}

// confirmHeld checks the lease now instead of at the next renewal. If etcd does not respond, the lock still counts as
// held; keepAlive decides when it is lost.
func (l *lease) confirmHeld(ctx context.Context) error {
	gone, _ := l.renew(ctx)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if gone {
		return l.expiredError()
	}
	return nil
}

func (l *lease) expiredError() error {
	return fmt.Errorf("the maintenance lock of cluster %s was lost: its lease expired", l.cluster)
}

func (l *lease) renew(ctx context.Context) (gone bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*api.CallDeadline)
	defer cancel()
	left, err := l.etcd.KeepAlive(ctx, l.id)
	return err == nil && left == 0, err
}

func (l *lease) revoke(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*api.CallDeadline)
	defer cancel()
	_ = l.etcd.Revoke(ctx, l.id) // on error, the lease expires within a minute
}
