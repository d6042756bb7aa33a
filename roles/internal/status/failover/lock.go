package failover

import (
	"context"
	"errors"
	"time"

	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Lock is the leader lock at one moment.
type Lock struct {
	Holder string
	Left   time.Duration // rounded down to seconds
}

// ReadLock returns the leader lock, or the zero value if etcd does not report it at once.
func ReadLock(ctx context.Context, o *runner.Observer, prefix string) Lock {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	etcd := api.Of(o.View, o.Get)
	if local, runsHere := api.PublishedBy(o.Host); runsHere { // the leader's host may have the first member
		etcd = api.New(o.Get, local.Client)
	}
	key, found, _ := etcd.Glance(ctx, []byte(prefix+"leader"))
	if !found {
		return Lock{}
	}
	left, _ := etcd.TimeToLive(ctx, key.Lease)
	return Lock{Holder: string(key.Value), Left: left}
}

// IsFresh reports whether the lock's holder, which renews it in each HA loop, has not missed a renewal.
func (s Settings) IsFresh(lock Lock) bool {
	const slack = 2 * time.Second
	return lock.Left > 0 && s.TTL-lock.Left <= s.LoopWait+slack
}

// Silence describes a Patroni that runs, but has failed a request from its own host.
type Silence struct {
	Member         string
	Err            error
	Started, Asked time.Time // the process, and the request
}

// IsRenewing reports whether a silent Patroni still renews the leader lock.
//
// Bounded: it waits at most maxWait for the next renewal.
func (s Settings) IsRenewing(ctx context.Context, silence Silence, read func() Lock) bool {
	const maxWait, interval = time.Second, 250 * time.Millisecond
	if time.Since(silence.Started) < s.TTL { // it may be starting, and the lock may be that of the former process
		return false
	}
	// The kernel accepts connections for a frozen process, so only a timeout leaves open whether the HA loop runs.
	_, mayBeFrozen := errors.AsType[*neterr.NoAnswerError](silence.Err)
	for end := time.Now().Add(maxWait); ; {
		switch lock := read(); {
		case lock.Holder != silence.Member || !s.IsFresh(lock):
			return false
		case !mayBeFrozen || s.TTL-lock.Left <= time.Since(silence.Asked):
			return true
		case !time.Now().Before(end):
			return false
		}
		if err := modules.Pause(ctx, interval); err != nil {
			return false
		}
	}
}
