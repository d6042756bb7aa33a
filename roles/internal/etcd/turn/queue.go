package turn

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
)

// queue manages the lock key and the keys of the hosts that wait for it. Other versions of pgrun use the same keys.
type queue struct {
	etcd    api.Client
	cluster string
	lease   api.Lease
	me      holder
	rank    int
}

type holder struct {
	Host string `json:"host"`
	What string `json:"what"`
}

func (q queue) lockKey() []byte { return []byte("/pgrun/" + q.cluster + "/turn") }

func (q queue) keyPrefix() string { return "/pgrun/" + q.cluster + "/queue/" }

// queueKey returns this host's key in the queue. etcd sorts keys as strings, so the rank is offset to make it
// non-negative.
func (q queue) queueKey() []byte {
	return fmt.Appendf(nil, "%s%010d-%s", q.keyPrefix(), int64(q.rank)-math.MinInt32, q.me.Host)
}

func (q queue) enqueueHost(ctx context.Context) error {
	_, err := q.etcd.Put(ctx, q.queueKey(), q.me.toJSON(), q.lease)
	return err
}

// tryLock takes the lock if it is free and no other host is first in the queue. Otherwise it describes who is ahead of
// this host.
func (q queue) tryLock(ctx context.Context) (before string, err error) {
	first, waiting, err := q.etcd.First(ctx, []byte(q.keyPrefix()))
	if err != nil {
		return "", err
	}
	if waiting && string(first.Key) != string(q.queueKey()) {
		if now, err := q.currentHolder(ctx); err == nil && now.Host != "" {
			return q.describeHolder(now), nil
		}
		next, err := parseHolder(first)
		return next.Host + " is ahead of this host in the queue", err
	}
	taken, err := q.etcd.Create(ctx, q.lockKey(), q.me.toJSON(), q.lease)
	if err != nil || taken {
		return "", err
	}
	now, err := q.currentHolder(ctx)
	if err != nil {
		return "", err
	}
	if now.Host == "" {
		return "the maintenance lock was released a moment ago", nil
	}
	return q.describeHolder(now), nil
}

// describeHolder names the lock's holder. Only one run at a time can be active on a host, so if the holder is this
// host, a killed run left the lock behind.
func (q queue) describeHolder(now holder) string {
	if now.Host == q.me.Host && now.What != forReboot {
		return fmt.Sprintf("an earlier run on %s holds the maintenance lock (%s), which expires within %s",
			now.Host, now.What, ttl)
	}
	return fmt.Sprintf("%s holds the maintenance lock (%s)", now.Host, now.What)
}

func (q queue) currentHolder(ctx context.Context) (holder, error) {
	kv, held, err := q.etcd.Get(ctx, q.lockKey())
	if err != nil || !held {
		return holder{}, err
	}
	return parseHolder(kv)
}

func parseHolder(kv api.KeyValue) (holder, error) {
	var h holder
	if err := json.Unmarshal(kv.Value, &h); err != nil {
		return holder{}, errors.New("a key of the maintenance lock was not written by pgrun")
	}
	return h, nil
}

func (h holder) toJSON() []byte {
	text, err := json.Marshal(h)
	if err != nil {
		panic(err) // two strings always marshal
	}
	return text
}
