// Package stored encodes the data that a procedure keeps in a cluster's procedure state.
package stored

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/journal"
	"github.com/pgrun/pgrun/runner"
)

// Decode returns the state of the named procedure, or nil if that procedure is not in progress.
func Decode[State any](j *runner.Journal, name string) (*State, error) {
	if j == nil || j.Procedure != name {
		return nil, nil
	}
	state := new(State)
	if err := json.Unmarshal(j.Data, state); err != nil {
		return nil, fmt.Errorf("cannot decode the procedure state of %s in etcd: %w", name, err)
	}
	return state, nil
}

// Write stores a procedure's state in etcd. It refuses if the stored state has changed since it was read.
func Write[State any](ctx context.Context, h modules.Host, v *runner.View, j *runner.Journal, state State) error {
	data, err := json.Marshal(state)
	if err != nil {
		return err
	}
	j.Data = data
	return journal.Write(ctx, h, v, j)
}
