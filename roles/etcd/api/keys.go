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
	Lease    Lease  `json:"lease,string"`        // 0: none, the key stays
	Revision int64  `json:"mod_revision,string"` // of the last change
}

// Get returns a key, and whether it exists.
func (c Client) Get(ctx context.Context, key []byte) (KeyValue, bool, error) {
	return first(c.find(ctx, query{Key: key}))
}

// Glance returns a key from the first member that answers. It needs no quorum, so the value may
// be out of date.
func (c Client) Glance(ctx context.Context, key []byte) (KeyValue, bool, error) {
	return first(c.find(ctx, query{Key: key, Serializable: true}))
}

// First returns the first key that begins with a prefix, and whether there is one.
func (c Client) First(ctx context.Context, prefix []byte) (KeyValue, bool, error) {
	return first(c.find(ctx, query{Key: prefix, End: after(prefix), Limit: 1, Target: "KEY", Order: "ASCEND"}))
}

// List returns all keys that begin with a prefix.
func (c Client) List(ctx context.Context, prefix []byte) ([]KeyValue, error) {
	return c.find(ctx, query{Key: prefix, End: after(prefix)})
}

type query struct {
	Key    []byte `json:"key"`
	End    []byte `json:"range_end,omitempty"`
	Limit  int64  `json:"limit,string,omitempty"`
	Target string `json:"sort_target,omitempty"`
	Order  string `json:"sort_order,omitempty"`
	// Serializable lets a member answer alone.
	Serializable bool `json:"serializable,omitempty"`
}

type found struct {
	KVs []KeyValue `json:"kvs"`
}

func (c Client) find(ctx context.Context, q query) ([]KeyValue, error) {
	var answer found
	err := c.call(ctx, "/v3/kv/range", q, &answer)
	return answer.KVs, err
}

func first(list []KeyValue, err error) (KeyValue, bool, error) {
	if err != nil || len(list) == 0 {
		return KeyValue{}, false, err
	}
	return list[0], true, nil
}

// after returns the end of the range of all keys with a prefix: the prefix with
// its last byte raised by one.
func after(prefix []byte) []byte {
	end := bytes.Clone(prefix)
	for i := len(end) - 1; i >= 0; i-- {
		if end[i] < 0xff {
			end[i]++
			return end[:i+1]
		}
	}
	return []byte{0} // to the last key
}

type put struct {
	Key   []byte `json:"key"`
	Value []byte `json:"value"`
	Lease Lease  `json:"lease,string,omitempty"`
}

// Put writes a key and returns the revision of that change. The key ends with the
// lease, if that is not 0.
func (c Client) Put(ctx context.Context, key, value []byte, lease Lease) (revision int64, err error) {
	var answer struct{ Header header }
	err = c.call(ctx, "/v3/kv/put", put{key, value, lease}, &answer)
	return answer.Header.Revision, err
}

// Delete deletes a key, if it exists.
func (c Client) Delete(ctx context.Context, key []byte) error {
	return c.call(ctx, "/v3/kv/deleterange", query{Key: key}, &struct{}{})
}

// Create writes a key if it does not exist, and says whether the lease has it
// now. That is so too when an earlier call wrote it and its answer was lost.
func (c Client) Create(ctx context.Context, key, value []byte, lease Lease) (bool, error) {
	now, done, err := c.ifUnchanged(ctx, key, 0, operation{Put: &put{key, value, lease}})
	return done || lease != 0 && now.Lease == lease, err
}

// Swap writes a key, or deletes it for nil, if its last change has that revision; 0 is for a key that does not
// exist. It returns the new revision. A key that is as wanted counts as swapped: an answer may have been lost.
func (c Client) Swap(ctx context.Context, key []byte, revision int64, value []byte) (int64, bool, error) {
	change := operation{Put: &put{Key: key, Value: value}}
	if value == nil {
		change = operation{Delete: &query{Key: key}}
	}
	now, done, err := c.ifUnchanged(ctx, key, revision, change)
	if err != nil {
		return 0, false, err
	}
	return now.Revision, done || bytes.Equal(now.Value, value), nil
}

// operation is a part of a transaction. One field is set.
type operation struct {
	Put    *put   `json:"request_put,omitempty"`
	Delete *query `json:"request_delete_range,omitempty"`
	Range  *query `json:"request_range,omitempty"`
}

// ifUnchanged makes a change if the key has a revision, and returns the new one. Otherwise it returns the key.
func (c Client) ifUnchanged(ctx context.Context, key []byte, revision int64, change operation) (KeyValue, bool, error) {
	type compare struct {
		Key      []byte `json:"key"`
		Target   string `json:"target"`
		Result   string `json:"result"`
		Revision int64  `json:"mod_revision,string"`
	}
	in := struct {
		Compare []compare   `json:"compare"`
		Success []operation `json:"success"`
		Failure []operation `json:"failure"`
	}{[]compare{{key, "MOD", "EQUAL", revision}}, []operation{change}, []operation{{Range: &query{Key: key}}}}
	var answer struct {
		Header    header
		Succeeded bool
		Responses []struct {
			Range found `json:"response_range"`
		}
	}
	if err := c.call(ctx, "/v3/kv/txn", in, &answer); err != nil {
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

// Lease is the ID of a lease. Its keys vanish when it is not kept alive.
type Lease int64

type lease struct {
	ID  Lease `json:"ID,string,omitempty"`
	TTL int64 `json:"TTL,string,omitempty"` // in seconds
}

// Grant returns a new lease.
func (c Client) Grant(ctx context.Context, ttl time.Duration) (Lease, error) {
	var granted lease
	err := c.call(ctx, "/v3/lease/grant", lease{TTL: int64(ttl.Seconds())}, &granted)
	return granted.ID, err
}

// KeepAlive renews a lease and returns how long it lives now; 0 when it is gone.
func (c Client) KeepAlive(ctx context.Context, id Lease) (time.Duration, error) {
	var answer struct{ Result lease }
	err := c.call(ctx, "/v3/lease/keepalive", lease{ID: id}, &answer)
	return time.Duration(answer.Result.TTL) * time.Second, err
}

// Revoke ends a lease and deletes its keys.
func (c Client) Revoke(ctx context.Context, id Lease) error {
	return c.call(ctx, "/v3/lease/revoke", lease{ID: id}, &struct{}{})
}
