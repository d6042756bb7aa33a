package api

import (
	"bytes"
	"context"
	"time"
)

// KeyValue is a key with its value. In JSON etcd writes bytes as base64, and so
// does encoding/json.
type KeyValue struct {
	Key      []byte `json:"key"`
	Value    []byte `json:"value"`
	Lease    Lease  `json:"lease,string"`        // 0 if the key does not expire
	Revision int64  `json:"mod_revision,string"` // of the last change
}

// Get returns a key, and whether it exists.
func (c Client) Get(ctx context.Context, key []byte) (KeyValue, bool, error) {
	return firstKey(c.getRange(ctx, rangeRequest{Key: key}))
}

// Glance is a serializable read from the first member that responds. It needs no quorum, so the value may be stale.
func (c Client) Glance(ctx context.Context, key []byte) (KeyValue, bool, error) {
	return firstKey(c.getRange(ctx, rangeRequest{Key: key, Serializable: true}))
}

// First returns the first key that begins with a prefix, and whether there is one.
func (c Client) First(ctx context.Context, prefix []byte) (KeyValue, bool, error) {
	return firstKey(c.getRange(ctx, rangeRequest{Key: prefix, End: prefixEnd(prefix), Limit: 1, Target: "KEY",
		Order: "ASCEND"}))
}

// List returns all keys that begin with a prefix.
func (c Client) List(ctx context.Context, prefix []byte) ([]KeyValue, error) {
	return c.getRange(ctx, rangeRequest{Key: prefix, End: prefixEnd(prefix)})
}

type rangeRequest struct {
	Key    []byte `json:"key"`
	End    []byte `json:"range_end,omitempty"`
	Limit  int64  `json:"limit,string,omitempty"`
	Target string `json:"sort_target,omitempty"`
	Order  string `json:"sort_order,omitempty"`
	// Serializable lets a member respond without a quorum.
	Serializable bool `json:"serializable,omitempty"`
}

type rangeResponse struct {
	KVs []KeyValue `json:"kvs"`
}

func (c Client) getRange(ctx context.Context, q rangeRequest) ([]KeyValue, error) {
	var answer rangeResponse
	err := c.callAPI(ctx, "/v3/kv/range", q, &answer)
	return answer.KVs, err
}

func firstKey(list []KeyValue, err error) (KeyValue, bool, error) {
	if err != nil || len(list) == 0 {
		return KeyValue{}, false, err
	}
	return list[0], true, nil
}

// prefixEnd returns the range end for all keys with a prefix: the prefix with its last byte incremented.
func prefixEnd(prefix []byte) []byte {
	end := bytes.Clone(prefix)
	for i := len(end) - 1; i >= 0; i-- {
		if end[i] < 0xff {
			end[i]++
			return end[:i+1]
		}
	}
	return []byte{0} // to the last key
}

type putRequest struct {
	Key   []byte `json:"key"`
	Value []byte `json:"value"`
	Lease Lease  `json:"lease,string,omitempty"`
}

// Put writes a key and returns the revision of that change. Unless lease is 0, the key expires with the lease.
func (c Client) Put(ctx context.Context, key, value []byte, lease Lease) (revision int64, err error) {
	var answer struct{ Header header }
	err = c.callAPI(ctx, "/v3/kv/put", putRequest{key, value, lease}, &answer)
	return answer.Header.Revision, err
}

// Delete deletes a key, if it exists.
func (c Client) Delete(ctx context.Context, key []byte) error {
	return c.callAPI(ctx, "/v3/kv/deleterange", rangeRequest{Key: key}, &struct{}{})
}

// Create writes a key if it does not exist, and reports whether the key is now attached to the given lease. A retry
// therefore returns true if the first call wrote the key but its response was lost.
func (c Client) Create(ctx context.Context, key, value []byte, lease Lease) (bool, error) {
	now, done, err := c.ifUnchanged(ctx, key, 0, operation{Put: &putRequest{key, value, lease}})
	return done || lease != 0 && now.Lease == lease, err
}

// Swap sets a key to value if the key's mod revision equals revision, and returns the new revision. A nil value deletes
// the key. Revision 0 matches a missing key. Swap also succeeds if the key already has the value, so it is safe to
// retry after a lost response.
func (c Client) Swap(ctx context.Context, key []byte, revision int64, value []byte) (int64, bool, error) {
	change := operation{Put: &putRequest{Key: key, Value: value}}
	if value == nil {
		change = operation{Delete: &rangeRequest{Key: key}}
	}
	now, done, err := c.ifUnchanged(ctx, key, revision, change)
	if err != nil {
		return 0, false, err
	}
	return now.Revision, done || bytes.Equal(now.Value, value), nil
}

// operation is a part of a transaction. One field is set.
type operation struct {
	Put    *putRequest   `json:"request_put,omitempty"`
	Delete *rangeRequest `json:"request_delete_range,omitempty"`
	Range  *rangeRequest `json:"request_range,omitempty"`
}

// ifUnchanged applies a change if the key is at the given revision, and returns the new revision. Otherwise it returns
// the key's current value and revision.
func (c Client) ifUnchanged(ctx context.Context, key []byte, revision int64, change operation) (KeyValue, bool, error) {
	in := transaction{
		[]comparison{hasRevision(key, revision)}, []operation{change}, []operation{{Range: &rangeRequest{Key: key}}},
	}
	var answer struct {
		Header    header
		Succeeded bool
		Responses []struct {
			Range rangeResponse `json:"response_range"`
		}
	}
	if err := c.callAPI(ctx, "/v3/kv/txn", in, &answer); err != nil {
		return KeyValue{}, false, err
	}
	if answer.Succeeded {
		return KeyValue{Revision: answer.Header.Revision}, true, nil
	}
	for _, response := range answer.Responses {
		if kvs := response.Range.KVs; len(kvs) > 0 {
			return kvs[0], false, nil
		}
	}
	return KeyValue{}, false, nil
}

// Lease is the ID of a lease. Its keys are deleted when it expires.
type Lease int64

type lease struct {
	ID  Lease `json:"ID,string,omitempty"`
	TTL int64 `json:"TTL,string,omitempty"` // in seconds
}

// Grant returns a new lease.
func (c Client) Grant(ctx context.Context, ttl time.Duration) (Lease, error) {
	var granted lease
	err := c.callAPI(ctx, "/v3/lease/grant", lease{TTL: int64(ttl.Seconds())}, &granted)
	return granted.ID, err
}

// KeepAlive renews a lease and returns its new TTL, or 0 if it has expired.
func (c Client) KeepAlive(ctx context.Context, id Lease) (time.Duration, error) {
	var answer struct{ Result lease }
	err := c.callAPI(ctx, "/v3/lease/keepalive", lease{ID: id}, &answer)
	return time.Duration(answer.Result.TTL) * time.Second, err
}

// Revoke revokes a lease, which deletes its keys.
func (c Client) Revoke(ctx context.Context, id Lease) error {
	return c.callAPI(ctx, "/v3/lease/revoke", lease{ID: id}, &struct{}{})
}

// TimeToLive returns how long a lease lasts unless it is renewed, or 0 if it has expired.
func (c Client) TimeToLive(ctx context.Context, id Lease) (time.Duration, error) {
	var answer lease
	err := c.callAPI(ctx, "/v3/lease/timetolive", lease{ID: id}, &answer)
	return time.Duration(max(answer.TTL, 0)) * time.Second, err
}
