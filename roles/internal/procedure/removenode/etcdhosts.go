package removenode

// Patroni reads etcd3.hosts only when it starts. It discovers later members every 10 times ttl, but returns to the
// first list whenever all members fail it. So it must have started with a member that remains.

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/removevars"
	"github.com/pgrun/pgrun/runner"
)

// listRemainingEtcd returns the voting members of etcd that remain. It returns none if no member leaves.
func listRemainingEtcd(ctx context.Context, o *runner.Observer) ([]api.Member, error) {
	_, list, err := api.Of(o.View, o.Get).Members(ctx)
	if err != nil {
		return nil, runner.Refusing("cannot list etcd's members: %w", err)
	}
	departs := func(m api.Member) bool { return m.IsCalled(removevars.Departing(o)) }
	if !slices.ContainsFunc(list, departs) {
		return nil, nil
	}
	return slices.DeleteFunc(list, func(m api.Member) bool { return departs(m) || m.Learner }), nil
}

// refuseLastEndpoint refuses if this host's configuration of Patroni would keep no member of etcd.
func refuseLastEndpoint(ctx context.Context, o *runner.Observer) error {
	own, err := member.Configured(ctx, o)
	if err != nil || len(own.Etcd.Hosts) == 0 {
		return err
	}
	remaining, err := listRemainingEtcd(ctx, o)
	if err != nil || len(remaining) == 0 {
		return err
	}
	isConfigured := func(url string) bool {
		a, err := runner.ParseAddress(url)
		return err == nil && slices.Contains(own.Etcd.Hosts, a.Host.String())
	}
	if slices.ContainsFunc(remaining, func(m api.Member) bool { return slices.ContainsFunc(m.ClientURLs, isConfigured) }) {
		return nil
	}
	return runner.Refusing("Patroni on %s would lose etcd together with %s", o.Host.Name,
		naming.Shown(removevars.Departing(o))).
		Because("etcd3.hosts in %s names no other member", conf.Path).
		Next("run `pgrun site.yml` on all hosts, and then this playbook again")
}

// rereadDue selects a Patroni that has started before the last change of its configuration, while a member of etcd
// is about to leave. It leaves a member alone that is being copied or started.
func rereadDue(ctx context.Context, o *runner.Observer) (string, error) {
	unit, err := o.Unit(ctx, conf.Unit)
	if err != nil || !conf.Runs(unit) {
		return "", err
	}
	file, err := o.Lstat(ctx, conf.Path)
	if err != nil || !file.ModTime.After(unit.Started) || !isUp(ctx, o, o.Host) {
		return "", err
	}
	remaining, err := listRemainingEtcd(ctx, o)
	if err != nil || len(remaining) == 0 {
		return "", err
	}
	return "it may have started without the members of etcd that remain", nil
}

func isUp(ctx context.Context, r modules.Reader, host runner.Peer) bool {
	node, err := rest.Of(host).Node(ctx, r)
	return err == nil && node.Up()
}

// runReread restarts Patroni without PostgreSQL. Its REST API responds only once it has reached etcd.
//
// Bounded: Patroni starts without the database.
func runReread(ctx context.Context, t *runner.Target) error {
	if t.Check && t.Host.Name == removevars.Departing(t.Observer) { // an earlier play would have stopped it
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
		if err != nil || unit.InvocationID != former.InvocationID && isUp(ctx, r, t.Host) {
			return "", err
		}
		return "it does not respond yet", nil
	}
	return t.Ensure(ctx, modules.Always("restart "+name, restart),
		modules.Until{Name: "Patroni has started again", Deadline: member.Settle, Met: hasStarted})
}
