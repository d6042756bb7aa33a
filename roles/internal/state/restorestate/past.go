package restorestate

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Past records a completed restore. Data written between To and At exists only on the cluster's previous timeline.
type Past struct {
	Began    time.Time `json:"began"`    // equals Plan.Began
	To       time.Time `json:"to"`       // up to this time, both timelines have the same data
	At       time.Time `json:"at"`       // when the restored data replaced the old data
	Timeline int       `json:"timeline"` // the timeline before the restore

	Format release.Format `json:"format"`
}

func pastKey(v *runner.View) []byte { return []byte("/pgrun/" + v.Cluster + "/restored") }

// ReadPast returns the completed restores, oldest first.
func ReadPast(ctx context.Context, send api.Sender, v *runner.View) ([]Past, error) {
	kv, there, err := api.Of(v, send).Get(ctx, pastKey(v))
	if err != nil || !there {
		return nil, err
	}
	var past []Past
	if err := json.Unmarshal(kv.Value, &past); err != nil {
		return nil, fmt.Errorf("cannot read the restore history in etcd (%s): %w", pastKey(v), err)
	}
	return past, nil
}

// Remember records the planned restore as completed. If the done argument is nil, it removes that record instead.
func (p Plan) Remember(ctx context.Context, h modules.Host, v *runner.View, done *Past) error {
	old, err := ReadPast(ctx, h.Send, v)
	if err != nil {
		return err
	}
	past := slices.DeleteFunc(slices.Clone(old), func(o Past) bool { return o.Began.Equal(p.Began) })
	if done != nil {
		past = append(past, *done)
	}
	if len(past) == 0 && len(old) == 0 {
		return nil
	}
	return PutJSON(ctx, h, v, pastKey(v), past)
}

// DeletePast removes the records of all restores, for data whose timelines have nothing to do with them.
func DeletePast(ctx context.Context, h modules.Host, v *runner.View) error {
	return api.Of(v, h.Send).Delete(ctx, pastKey(v))
}
