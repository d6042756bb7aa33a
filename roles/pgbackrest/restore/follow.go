package restore

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/memberwatch"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/patroni/restoring"
	"github.com/pgrun/pgrun/runner"
)

// readPlan returns the plan of a restore that members still have to follow, nil for none.
func readPlan(ctx context.Context, o *runner.Observer) (*restoring.Plan, error) {
	plan, err := restoring.Read(ctx, o.Get, o.View)
	if plan != nil && plan.Followed {
		plan = nil
	}
	return plan, err
}

// Follow has the other members copy the restored data. It does not wait for the copy of a big
// database, which goes on by itself.
func Follow(ctx context.Context, t *runner.Target) error {
	j, err := load(ctx, t)
	if err != nil || j.plan == nil || !j.plan.Replaced || j.plan.Followed || j.plan.Host == t.Host.Name {
		return err
	}
	unit, err := t.Unit(ctx, conf.Unit)
	if err != nil {
		return err
	}
	if !unit.Running() {
		if err := t.Ensure(ctx, j.led(), j.away(), j.outsideAway()); err != nil {
			return err
		}
	}
	return j.follows(ctx)
}

// longestLoop is the loop_wait of Patroni's slowest preset.
const longestLoop = 20 * time.Second

// follows waits until this host's server follows, or for some time while it copies the data.
func (j *job) follows(ctx context.Context) error {
	began, copying := time.Now(), false
	watch := memberwatch.Watch{
		Member: memberwatch.Member{View: j.View, Data: j.server.Data}, Loop: longestLoop, Grace: j.Patience / 2,
	}
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		n, err := rest.Of(j.Host).Node(ctx, r)
		if err != nil {
			return "", err
		}
		if n.Up() {
			return "", nil
		}
		if n.Copies() && time.Since(began) > j.Patience*3/4 {
			if copying, err = watch.CopyGoesOn(ctx, r); copying {
				return "", nil
			}
		}
		return "it is " + n.State, err
	}
	err := j.Ensure(ctx, conf.Service(),
		modules.Until{Name: "this host follows the restored server", Met: met, Failed: watch.Failed})
	if err == nil && copying {
		j.Report("still copies the restored data; `pgrun status` shows when it follows", 0)
	}
	return err
}

// led waits for a member to lead. Until one does, the data of this host may be the last that there
// is, and without data it would begin an empty cluster.
func (j *job) led() modules.Until {
	return modules.Until{Name: "a member leads", Deadline: leadsWithin, Met: func(ctx context.Context, r modules.Reader) (string, error) {
		if Leader(ctx, r, j.View) == "" {
			return "nobody leads yet", nil
		}
		return "", nil
	}}
}

// Leader names the member whose server takes writes, "" for none.
func Leader(ctx context.Context, r modules.Reader, v *runner.View) string {
	for name, n := range rest.TakeSnapshot(ctx, r, v.Group("postgres")).Nodes {
		if n.TakesWrites() && n.Up() {
			return name
		}
	}
	return ""
}

// away moves the former data aside, or deletes it if the operator has no room for it.
func (j *job) away() modules.Module {
	former := j.plan.Former(j.server.Data)
	return modules.Func{Name: "former data", Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		present, err := modules.Lookup(ctx, r, j.server.Data)
		if err != nil {
			return nil, err
		}
		kept, err := modules.Lookup(ctx, r, former)
		if err != nil || present == nil && (kept == nil || j.Given["keep"] != "leader") {
			return nil, err
		}
		change := &modules.Change{Summary: "moved to " + former, Deadline: time.Hour, Apply: func(ctx context.Context, h modules.Host) error {
			if kept == nil {
				if err := j.moveAside(ctx, h); err != nil {
					return err
				}
			}
			if j.Given["keep"] != "leader" {
				return nil
			}
			return j.deleteFormer(ctx, h)
		}}
		if j.Given["keep"] == "leader" {
			change.Summary = "deleted: " + j.plan.Host + " keeps its own"
		}
		return change, nil
	}}
}
