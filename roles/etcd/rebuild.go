package etcd

import (
	"context"
	"path"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/host/checkmode"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/etcd/founding"
	"github.com/pgrun/pgrun/roles/internal/etcd/lostquorum"
	"github.com/pgrun/pgrun/roles/internal/state/rebuildstate"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// rebuild is what a member has found in the check of rebuild-etcd.yml.
type rebuild struct {
	without []string
	// hasQuorum is set if etcd can stay. It is empty then, or an interrupted run has bootstrapped it: the database hosts
	// refuse any other.
	hasQuorum bool
}

// rebuildActions returns etcd's actions of rebuild-etcd.yml.
func (r *Role) rebuildActions() []runner.Action {
	return []runner.Action{
		{Name: rebuildstate.Check, Unanimous: true, Takes: []runner.Variable{rebuildstate.WithoutVariable()},
			Do: r.checkRebuild},
		{Name: rebuildstate.SetAside, Unanimous: true, Takes: []runner.Variable{runner.Consent()}, Alike: r.reportQuorum,
			Do: r.setAsideForRebuild},
		{Name: rebuildstate.Bootstrap, Unanimous: true, Do: r.bootstrapAgain},
	}
}

func (r *Role) checkRebuild(ctx context.Context, t *runner.Target) error {
	m, without := newSurvivor(r, t.Observer), rebuildstate.Without(t.Observer)
	if err := m.refuseOtherCluster(ctx, t); err != nil {
		return err
	}
	if err := m.checkDataDir(ctx, t); err != nil {
		return err
	}
	needed := []string{"/usr/bin/etcd", path.Dir(configPath)}
	if m.usesTLS() {
		needed = append(needed, pki.CertificatePath(Name))
	}
	for _, name := range needed {
		file, err := modules.Lookup(ctx, t, name)
		if err != nil {
			return err
		}
		if file == nil {
			return runner.Refusing("etcd is not installed on %s", m.me.Name).Because("%s is missing", name).
				Next("to install it, run `pgrun site.yml`, which stops before it would bootstrap etcd").
				Next("then run %s", rebuildstate.Command(without...))
		}
	}
	now, _ := checkmode.Now(t.Reader) // check mode's reader does not retry a slow service
	r.rebuild = &rebuild{without: without, hasQuorum: m.hasQuorum(ctx, now, 0)}
	return rebuildstate.RefuseUnreached(t.Observer, without)
}

// reportQuorum lets the controller refuse members that disagree. The old and the new members have the same IDs, so they
// must never meet.
func (r *Role) reportQuorum(context.Context, *runner.Observer) (map[string]string, error) {
	answers := map[bool]string{true: "yes", false: "no"}
	return map[string]string{"whether etcd has a quorum": answers[r.rebuild != nil && r.rebuild.hasQuorum]}, nil
}

// refuseRebuildStep refuses a step without the check, or after a member has left the run.
func (r *Role) refuseRebuildStep(o *runner.Observer) error {
	if r.rebuild == nil || o.Tagged {
		return runner.Refusing("this action needs the earlier steps of %s", rebuildstate.Playbook).
			Next("run %s", rebuildstate.Command())
	}
	return rebuildstate.RefuseUnreached(o, r.rebuild.without)
}

// setAsideForRebuild stops etcd, and renames its data.
func (r *Role) setAsideForRebuild(ctx context.Context, t *runner.Target) error {
	if err := r.refuseRebuildStep(t.Observer); err != nil {
		return err
	}
	if r.rebuild.hasQuorum {
		return nil
	}
	m := newSurvivor(r, t.Observer)
	if running := listRunningPatronis(ctx, t, t.Group("postgres")); len(running) > 0 {
		return runner.Refusing("Patroni on %s still runs", running[0]).
			Because("it would race for the leader key of the new etcd").
			Next("run %s", rebuildstate.Command(r.rebuild.without...))
	}
	from := m.data + "/member"
	to := from + ".removed-" + time.Now().UTC().Format("20060102T150405Z")
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		if dir, err := modules.Lookup(ctx, r, from); dir == nil {
			return nil, err
		}
		return &modules.Change{
			Label: modules.Verb("move").Of("etcd's data to " + to), Summary: "the data stays in " + to,
			Apply: func(ctx context.Context, h modules.Host) error {
				_, err := h.Exec(ctx, modules.Command{Argv: []string{"mv", "-T", from, to}, User: "etcd"})
				return err
			},
		}, nil
	}
	return t.Ensure(ctx, m.removeStartPermit(), modules.Service{Name: unit, Stopped: true, Deadline: settleTimeout},
		modules.Func{Name: "set etcd's data aside", Find: find},
		modules.File{Path: founding.RecordPath(t.Cluster), Absent: true, IsMarker: true})
}

// bootstrapAgain bootstraps a cluster of the members in the run. If one is missing, the cluster gets another ID, so it
// rejects that member if it comes back with the old data.
func (r *Role) bootstrapAgain(ctx context.Context, t *runner.Target) error {
	if err := r.refuseRebuildStep(t.Observer); err != nil {
		return err
	}
	m := newSurvivor(r, t.Observer)
	if err := m.prepareDirs(ctx, t); err != nil {
		return err
	}
	if r.rebuild.hasQuorum {
		return m.start(ctx, t)
	}
	if err := m.startWithoutData(ctx, t, bootstrap{founding.InitialCluster(m.members), stateNew}); err != nil {
		return err
	}
	return m.awaitQuorum(ctx, t)
}

func listRunningPatronis(ctx context.Context, t *runner.Target, hosts []runner.Peer) (names []string) {
	for name, node := range rest.TakeSnapshot(ctx, t, hosts).Nodes {
		if node.Patroni.Scope == t.Cluster {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// findDatabases returns hosts whose Patroni would race for the leader key of a new etcd. It leaves out the other
// initial members of etcd, which announce that themselves.
func (m *member) findDatabases(ctx context.Context, t *runner.Target) (names []string, _ error) {
	hasData, err := rebuildstate.IsMemberWithData(ctx, t, t.Cluster)
	if err != nil {
		return nil, err
	}
	if hasData {
		return []string{m.me.Name}, nil
	}
	others := slices.DeleteFunc(lostquorum.Reached(t.Observer, "postgres"), func(p runner.Peer) bool {
		return p.In(Name) && !slices.Contains(m.BootstrapWithout, p.Name)
	})
	if len(others) == 0 {
		return nil, nil
	}
	// A host that gives no answer counts as new, or one that is down would keep every new cluster from starting.
	answers, _ := queries.MemberData.Ask(ctx, t.Controller)
	for _, a := range answers {
		if a.Value && t.Has("postgres", a.Host) {
			names = append(names, a.Host)
		}
	}
	if len(names) > 0 {
		return names, nil
	}
	// With --local, the other hosts can be seen only through their services.
	ctx, cancel := context.WithTimeout(ctx, api.ShortDeadline)
	defer cancel()
	return listRunningPatronis(ctx, t, others), nil
}
