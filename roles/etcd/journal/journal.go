// Package journal keeps the runner.Journal of a cluster in one key of etcd. Every change is a
// compare-and-swap, so a run that has missed another one overwrites nothing.
//
// The key, and the place of the data in it, are those that former releases had for a restore: such a
// release on a host's timer must still see that it may not start a member.
package journal

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/runner"
)

// header is the member of the stored object that is not the procedure's data.
const header = "journal"

func key(v *runner.View) []byte { return []byte("/pgrun/" + v.Cluster + "/restore") }

// Read returns the open journal, nil for none.
func Read(ctx context.Context, etcd api.Client, v *runner.View) (*runner.Journal, error) {
	return parse(etcd.Get(ctx, key(v)))
}

// Glance is like Read, but needs no quorum, and does not wait long for a member.
func Glance(ctx context.Context, etcd api.Client, v *runner.View) (*runner.Journal, error) {
	etcd.Deadline = api.ShortDeadline
	return parse(etcd.Glance(ctx, key(v)))
}

func parse(kv api.KeyValue, there bool, err error) (*runner.Journal, error) {
	if err != nil {
		return nil, err
	}
	if !there {
		return nil, nil
	}
	var stored struct{ Journal *runner.Journal }
	err = json.Unmarshal(kv.Value, &stored)
	if err == nil && stored.Journal == nil {
		stored.Journal, err = migrate(kv.Value)
	}
	if err != nil {
		return nil, fmt.Errorf("the journal in etcd (%s): %w", kv.Key, err)
	}
	stored.Journal.Data, stored.Journal.Revision = kv.Value, kv.Revision
	return stored.Journal, nil
}

// migrate returns the journal of a restore that a former release began: that wrote only the data.
func migrate(data []byte) (*runner.Journal, error) {
	var plan struct {
		Target             string
		Replaced, Followed bool
	}
	err := json.Unmarshal(data, &plan)
	j := &runner.Journal{Procedure: "restore", Step: "prepare"}
	j.What = "the cluster is being restored (" + plan.Target + ")"
	switch {
	case plan.Followed:
		j.Step = "finish"
	case plan.Replaced:
		j.Step = "restore"
	}
	return j, err
}

// Write keeps a journal, and gives it its new revision. It refuses if the key has changed since the journal
// was read, or if the journal is new and another one is open.
func Write(ctx context.Context, h modules.Host, v *runner.View, j *runner.Journal) error {
	stored := map[string]json.RawMessage{}
	if len(j.Data) > 0 {
		if err := json.Unmarshal(j.Data, &stored); err != nil {
			return fmt.Errorf("the data of %s is no JSON object: %w", j.Procedure, err)
		}
	}
	var err error
	if stored[header], err = json.Marshal(j); err != nil {
		return err
	}
	text, err := json.Marshal(stored)
	if err != nil {
		return err
	}
	return swap(ctx, h, v, j, text)
}

// Close deletes a journal, unless it has changed since it was read. Several hosts may close the same one.
func Close(ctx context.Context, h modules.Host, v *runner.View, j *runner.Journal) error {
	return swap(ctx, h, v, j, nil)
}

func swap(ctx context.Context, h modules.Host, v *runner.View, j *runner.Journal, value []byte) error {
	revision, swapped, err := api.Of(v, h.Send).Swap(ctx, key(v), j.Revision, value)
	if err != nil {
		return err
	}
	if !swapped {
		return runner.Refusing("another run has changed the journal of %s in etcd (%s)", v.Cluster, key(v)).
			Because("%s would go on from a state that is out of date", j.Procedure).
			Next("run `pgrun status`, which says what is open").Next("run this again if it is still needed")
	}
	j.Revision = revision
	return nil
}
