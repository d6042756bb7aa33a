package api

import "context"

// Snapshot returns all keys that begin with a prefix, and the store's revision at which they were read.
func (c Client) Snapshot(ctx context.Context, prefix []byte) ([]KeyValue, int64, error) {
	var answer struct {
		rangeResponse
		Header header
	}
	err := c.callAPI(ctx, "/v3/kv/range", rangeRequest{Key: prefix, End: prefixEnd(prefix)}, &answer)
	return answer.KVs, answer.Header.Revision, err
}

// GetAt returns a key as it was at a revision, and whether it existed. A compacted revision is a [Refusal].
func (c Client) GetAt(ctx context.Context, key []byte, revision int64) (KeyValue, bool, error) {
	in := struct {
		rangeRequest
		Revision int64 `json:"revision,string"`
	}{rangeRequest{Key: key}, revision}
	var answer rangeResponse
	err := c.callAPI(ctx, "/v3/kv/range", in, &answer)
	return firstKey(answer.KVs, err)
}

// PutAll writes the keys of puts in one transaction, provided that each key of unchanged still has its Revision.
// Revision 0 matches a missing key.
func (c Client) PutAll(ctx context.Context, unchanged, puts []KeyValue) (isWritten bool, err error) {
	var in transaction
	for _, kv := range unchanged {
		in.Compare = append(in.Compare, hasRevision(kv.Key, kv.Revision))
	}
	for _, kv := range puts {
		in.Success = append(in.Success, operation{Put: &putRequest{kv.Key, kv.Value, kv.Lease}})
	}
	var answer struct{ Succeeded bool }
	err = c.callAPI(ctx, "/v3/kv/txn", in, &answer)
	return answer.Succeeded, err
}

type transaction struct {
	Compare []comparison `json:"compare"`
	Success []operation  `json:"success"`
	Failure []operation  `json:"failure,omitempty"`
}

type comparison struct {
	Key      []byte `json:"key"`
	Target   string `json:"target"`
	Result   string `json:"result"`
	Revision int64  `json:"mod_revision,string"`
}

func hasRevision(key []byte, revision int64) comparison {
	return comparison{key, "MOD", "EQUAL", revision}
}
