// Package journalkey reads the etcd key that holds a cluster's procedure state. roles/etcd/journal writes it.
package journalkey

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/runner"
)

// Of returns the key of a cluster.
func Of(v *runner.View) []byte { return []byte("/pgrun/" + v.Cluster + "/restore") }

// Read returns the state of the unfinished procedure, such as a restore, or nil if there is none.
func Read(ctx context.Context, etcd api.Client, v *runner.View) (*runner.Journal, error) {
	return parseState(etcd.Get(ctx, Of(v)))
}

// Glance is like Read, but needs no quorum, and does not wait long for a member.
func Glance(ctx context.Context, etcd api.Client, v *runner.View) (*runner.Journal, error) {
	etcd.Deadline = api.ShortDeadline
	return parseState(etcd.Glance(ctx, Of(v)))
}

func parseState(kv api.KeyValue, exists bool, err error) (*runner.Journal, error) {
	if err != nil {
		return nil, err
	}
	if !exists {
		return nil, nil
	}
	var stored struct{ Journal *runner.Journal }
	err = json.Unmarshal(kv.Value, &stored)
	if err == nil && stored.Journal == nil {
		stored.Journal, err = migrateRestore(kv.Value)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the procedure state in etcd (%s): %w", kv.Key, err)
	}
	stored.Journal.Data, stored.Journal.Revision = kv.Value, kv.Revision
	return stored.Journal, nil
}
