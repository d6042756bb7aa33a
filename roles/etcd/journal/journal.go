// Package journal stores a cluster's procedure state (runner.Journal) in one etcd key. Every change is a
// compare-and-swap, so a run cannot overwrite another run's changes.
//
// The key and the data layout are the same as those that earlier releases used for a restore. A host's timer may still
// run such a release, and that release must be able to read the key to see that it may not start a member.
package journal

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/etcd/journalkey"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// header is the JSON field that holds the runner.Journal; all other fields are the procedure's data.
const header = "journal"

// Read returns the state of the unfinished procedure, or nil if there is none. It needs etcd's quorum.
func Read(ctx context.Context, r modules.Reader, v *runner.View) (*runner.Journal, error) {
	return journalkey.Read(ctx, api.Of(v, r.Get), v)
}

// Write stores the procedure state and updates its revision. It fails if the key has changed since j was read, or if j
// is new and another procedure is open.
func Write(ctx context.Context, h modules.Host, v *runner.View, j *runner.Journal) error {
	stored := map[string]json.RawMessage{}
	if len(j.Data) > 0 {
		if err := json.Unmarshal(j.Data, &stored); err != nil {
			return fmt.Errorf("the data of %s is not a JSON object: %w", j.Procedure, err)
		}
	}
	stored["format"], _ = release.Format{}.MarshalJSON() // it cannot fail
	var err error
	if stored[header], err = json.Marshal(j); err != nil {
		return err
	}
	text, err := json.Marshal(stored)
	if err != nil {
		return err
	}
	return swapState(ctx, h, v, j, text)
}

// Close deletes the procedure state from etcd, provided that the state is unchanged since j was read. It is safe for
// several hosts to close the same procedure.
func Close(ctx context.Context, h modules.Host, v *runner.View, j *runner.Journal) error {
	return swapState(ctx, h, v, j, nil)
}

func swapState(ctx context.Context, h modules.Host, v *runner.View, j *runner.Journal, value []byte) error {
	revision, swapped, err := api.Of(v, h.Send).Swap(ctx, journalkey.Of(v), j.Revision, value)
	if err != nil {
		return err
	}
	if !swapped {
		return runner.Refusing("another run has changed the procedure state of %s in etcd (%s)", v.Cluster, journalkey.Of(v)).
			Because("%s would continue from a stale state", j.Procedure).
			Next("to see the open procedure, run `pgrun status`").Next("run this again if it is still needed")
	}
	j.Revision = revision
	return nil
}
