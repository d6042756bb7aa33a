// Package restoring keeps in etcd that a cluster is being restored from a backup, so that every
// host and every later run knows it: nobody else may start a member meanwhile, since it would
// lead with the old data.
package restoring

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/runner"
)

// Plan is a restore that has begun.
type Plan struct {
	Host   string    `json:"host"`   // which restores; the others copy its data
	Target string    `json:"target"` // as the operator named it
	Began  time.Time `json:"began"`
	// To is until when the restored data surely has what the former had; zero is all of it.
	To time.Time `json:"to,omitzero"`
	// Led is set when that host led as the restore began, or as it stopped. Then it has all that was written.
	Led bool `json:"led,omitempty"`
	// Halted is set when that host stops, as the last one. Until then it must lead.
	Halted bool `json:"halted,omitempty"`
	// Last is the other member that stopped last: without that host, it has the newest data unless it lagged.
	Last string `json:"last,omitempty"`
	// Replaced is set when the restored data has taken the place of the former. From then on
	// there is no way back but the former data.
	Replaced bool `json:"replaced,omitempty"`
	// Followed is set when all members have the restored data. Only a backup of it is missing then.
	Followed bool `json:"followed,omitempty"`
}

// Former names the folder to which the data in a folder is moved.
func (p Plan) Former(data string) string {
	return data + ".before-" + p.Began.UTC().Format("20060102-150405")
}

// Orphaned reports whether the host that restores is no longer in the inventory.
func (p Plan) Orphaned(v *runner.View) bool { return !member(v, p.Host) }

func member(v *runner.View, name string) bool {
	return slices.ContainsFunc(v.Group("postgres"), func(m runner.Peer) bool { return m.Name == name })
}

// Keeper names the host that changes the plan and forgets it: the one that restores, or, where that
// one is gone, the one with the newest data.
func (p Plan) Keeper(v *runner.View) string {
	members := v.Group("postgres")
	switch {
	case !p.Orphaned(v) || len(members) == 0:
		return p.Host
	case member(v, p.Last):
		return p.Last
	}
	return members[0].Name
}

func key(v *runner.View) []byte { return []byte("/pgrun/" + v.Cluster + "/restore") }

// Read returns the plan in etcd, nil for none. The restore may lack only its backup (Followed).
func Read(ctx context.Context, send api.Sender, v *runner.View) (*Plan, error) {
	return parse(api.Of(v, send).Get(ctx, key(v)))
}

func parse(kv api.KeyValue, there bool, err error) (*Plan, error) {
	if err != nil || !there {
		return nil, err
	}
	var p Plan
	if err := json.Unmarshal(kv.Value, &p); err != nil {
		return nil, fmt.Errorf("the plan of a restore in etcd (%s): %w", kv.Key, err)
	}
	return &p, nil
}

// Write keeps the plan.
func (p Plan) Write(ctx context.Context, h modules.Host, v *runner.View) error {
	text, err := json.Marshal(p)
	if err != nil {
		return err
	}
	_, err = api.Of(v, h.Send).Put(ctx, key(v), text, 0)
	return err
}

// Done forgets the plan.
func Done(ctx context.Context, h modules.Host, v *runner.View) error {
	if err := forgetEnds(ctx, h, v); err != nil {
		return err
	}
	return api.Of(v, h.Send).Delete(ctx, key(v))
}

// Refuse refuses a run while a restore has not ended.
func Refuse(ctx context.Context, send api.Sender, v *runner.View) error {
	plan, err := Read(ctx, send, v)
	if err != nil || plan == nil {
		return err
	}
	return plan.refuse(v)
}

// Look is like Refuse, for runs that change nothing. It also works while etcd has no quorum, and
// does not wait long if etcd does not answer.
func Look(ctx context.Context, send api.Sender, v *runner.View) error {
	client := api.Of(v, send)
	client.Deadline = api.ShortDeadline
	plan, err := parse(client.Glance(ctx, key(v)))
	if err != nil || plan == nil {
		return err
	}
	return plan.refuse(v)
}

func (p Plan) refuse(v *runner.View) error {
	if p.Followed {
		return nil
	}
	if p.Orphaned(v) {
		return runner.Refuse("the cluster is being restored (%s), and %s, which did that, is no longer in the inventory: if a member leads with the restored data, run restore.yml again with the same variables; "+
			"otherwise go back to the former data: `pgrun restore-undo.yml`", p.Target, p.Host)
	}
	back := "; or go back to the former data: `pgrun restore-undo.yml`"
	if p.Replaced {
		back = ""
	}
	return runner.Refuse("the cluster is being restored (%s), and that has not ended: run restore.yml again with the same variables, which goes on with it%s", p.Target, back)
}
