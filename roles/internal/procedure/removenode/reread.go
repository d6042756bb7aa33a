package removenode

import (
	"context"
	"encoding/json"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/runner"
)

// etcdLister returns the addresses that etcd has from now on, or none if it loses no address.
type etcdLister func(context.Context, *runner.Observer) ([]string, error)

// rereadAction completes an action that restarts Patroni, without PostgreSQL, so that it reads etcd3.hosts.
func (r Removal) rereadAction(a runner.Action, list etcdLister) runner.Action {
	a.OneByOne, a.Rank, a.Do, a.Settle = true, member.RankLeaderLast, runReread, member.Settle
	a.Due = func(ctx context.Context, o *runner.Observer) (string, error) { return rereadDue(ctx, o, list) }
	a.Gate = func(ctx context.Context, o *runner.Observer) error {
		if err := r.refuseFailover(ctx, o); err != nil {
			return err
		}
		return r.refuseBusyPatroni(ctx, o)
	}
	return a
}

// rereadDue selects a Patroni that could be cut off from an etcd with a quorum, because the members that it has started
// with may be just those that are down.
func rereadDue(ctx context.Context, o *runner.Observer, list etcdLister) (string, error) {
	unit, err := o.Unit(ctx, conf.Unit)
	if err != nil || !conf.Runs(unit) {
		return "", err
	}
	file, err := o.Lstat(ctx, conf.Path)
	if err != nil || !file.ModTime.After(unit.Started) {
		return "", err
	}
	remaining, err := list(ctx, o)
	if err != nil || len(remaining) == 0 {
		return "", err
	}
	started, isKnown := conf.ReadStartedEtcd(ctx, o)
	if !isKnown {
		return "it may have started without the members of etcd that remain", nil
	}
	if mayFail := (len(remaining) - 1) / 2; countShared(started, remaining) > mayFail {
		return "", nil
	}
	return "it has started with too few of the members of etcd that remain", nil
}

// isPaused reads etcd, since this Patroni may be cut off from it.
func (r Removal) isPaused(ctx context.Context, o *runner.Observer) (bool, error) {
	key, _, err := api.Of(o.View, o.Get).Get(ctx, []byte(r.Prefix(o.View)+"config"))
	if err != nil {
		return false, runner.Refusing("cannot read Patroni's settings in etcd: %w", err)
	}
	var settings struct {
		Pause json.RawMessage `json:"pause"`
	}
	_ = json.Unmarshal(key.Value, &settings) // without settings, Patroni is not paused
	return string(settings.Pause) == "true", nil
}

// refuseFailover refuses while the cluster may need this Patroni to elect or promote a leader.
func (r Removal) refuseFailover(ctx context.Context, o *runner.Observer) error {
	if isPaused, err := r.isPaused(ctx, o); err != nil || isPaused {
		return err
	}
	key, exists, err := api.Of(o.View, o.Get).Get(ctx, []byte(r.Prefix(o.View)+"leader"))
	if err != nil {
		return runner.Refusing("cannot read the leader key in etcd: %w", err)
	}
	why := "there is no leader"
	if exists {
		why = naming.Shown(string(key.Value)) + " does not run as the leader yet"
	}
	for _, p := range o.Group("postgres") {
		if p.Name != string(key.Value) {
			continue
		}
		if node, err := rest.Of(p).Node(ctx, o); err == nil && node.HoldsLock() && node.Up() {
			return nil
		}
	}
	return runner.Refusing("Patroni on %s must restart to read the addresses of etcd, but a failover may be under way",
		o.Host.Name).Because("%s", why).Next("run this again once `pgrun status` shows a leader")
}

// refuseBusyPatroni refuses unless PostgreSQL runs, or a pause keeps it stopped. Otherwise Patroni may be copying,
// rewinding or recovering the data, and that work would go on beside the next Patroni's.
func (r Removal) refuseBusyPatroni(ctx context.Context, o *runner.Observer) error {
	node, err := rest.Of(o.Host).Node(ctx, o)
	if err == nil && node.Up() {
		return nil
	}
	why := "its REST API does not respond"
	if err == nil {
		if isPaused, err := r.isPaused(ctx, o); err != nil || isPaused && !node.Copies() {
			return err
		}
		why = "its PostgreSQL is not running (" + naming.Shown(node.State) + ")"
	}
	return runner.Refusing("Patroni on %s must restart to read the addresses of etcd, but %s", o.Host.Name, why).
		Next("wait until `pgrun status` shows the member running, and run this again").
		Next("or, if it does not come up, first run `sudo systemctl restart patroni` on %s", o.Host.Name)
}

// runReread restarts Patroni without PostgreSQL. Its REST API responds only once it has reached etcd.
//
// Bounded: Patroni starts without the database.
func runReread(ctx context.Context, t *runner.Target) error {
	if t.Check && isRetiring(t.Observer) { // an earlier play would have stopped it
		return nil
	}
	former, err := t.Unit(ctx, conf.Unit)
	if err != nil {
		return err
	}
	const name, why = "Patroni, without PostgreSQL", "to read the addresses of etcd"
	t.Plan(0, "Patroni restarts %s; PostgreSQL keeps running", why)
	restart := modules.Change{Summary: why, Label: modules.VerbRestart.Of(name).Because(why)}
	restart.Apply = patronikit.KillPatroni
	hasStarted := func(ctx context.Context, r modules.Reader) (string, error) {
		unit, err := r.Unit(ctx, conf.Unit)
		if err != nil || unit.InvocationID == former.InvocationID {
			return "systemd has not started it yet", err
		}
		_, err = rest.Of(t.Host).Node(ctx, r)
		return "", err
	}
	return t.Ensure(ctx, modules.Always("restart "+name, restart),
		modules.Until{Name: "Patroni has started again", Deadline: member.Settle, Met: hasStarted})
}
