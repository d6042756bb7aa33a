package etcd

import (
	"context"

	"github.com/pgrun/pgrun/modules"
	section "github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/etcd/founding"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

func (m *member) apply(ctx context.Context, t *runner.Target) error {
	if err := m.install(ctx, t); err != nil {
		return err
	}
	if err := m.refuseOtherCluster(ctx, t); err != nil {
		return err
	}
	if err := m.prepare(ctx, t); err != nil {
		return err
	}
	data, err := m.settleData(ctx, t)
	if err != nil {
		return err
	}
	if data {
		return m.resume(ctx, t)
	}
	decision, err := m.decideStart(ctx, t)
	if err != nil {
		return err
	}
	begin := bootstrap{Cluster: decision.InitialCluster, State: stateNew}
	switch decision.Verdict {
	case founding.Replace:
		t.Skip(ctx, "start etcd", decision.Why+": the action replace brings it in")
		return m.awaitPredecessor(ctx, t)
	case founding.Join:
		begin.State = stateExisting
	}
	if err := m.begin(ctx, t, begin); err != nil {
		return err
	}
	return m.await(ctx, t)
}

// install looks at the version again afterwards: apt may have had no lists before.
func (m *member) install(ctx context.Context, t *runner.Target) error {
	if err := m.refuseHost(ctx, t.Observer); err != nil {
		return err
	}
	if err := t.Ensure(ctx, packages()); err != nil {
		return err
	}
	return refuseOldVersion(ctx, t.Observer)
}

// refuseHost refuses a host without a fit version, or without a place for the data.
func (m *member) refuseHost(ctx context.Context, o *runner.Observer) error {
	if err := refuseOldVersion(ctx, o); err != nil {
		return err
	}
	return m.refusePlace(ctx, o)
}

// refusePlace refuses a data folder whose disk is not mounted, or that is somebody else's.
func (m *member) refusePlace(ctx context.Context, r modules.Reader) error {
	switch why, err := modules.Unmounted(ctx, r, m.data); {
	case err != nil:
		return err
	case why != "":
		return runner.Refuse("%s", why)
	}
	return m.refuseToTake(ctx, r)
}

// prepare makes what etcd needs before it starts, and pgrun before it asks the others.
func (m *member) prepare(ctx context.Context, t *runner.Target) error {
	if err := m.refusePlace(ctx, t); err != nil {
		return err
	}
	own := modules.Attributes{Owner: "etcd", Group: "etcd", Mode: 0o700}
	folders := []modules.Module{
		modules.Directory{Path: "/etc/etcd", Attributes: modules.Root(0o755)},
		modules.Directory{Path: dropInDir, Attributes: modules.Root(0o755)},
		modules.Directory{Path: founding.RecordFolder, Attributes: modules.Root(0o755)},
		modules.Directory{Path: runDir, Attributes: modules.Root(0o755)},
	}
	if m.DataDir == "" {
		folders = append(folders, modules.Directory{Path: "/var/lib/etcd", Attributes: own})
	}
	if err := t.Ensure(ctx, append(folders, modules.Directory{Path: m.data, Attributes: own})...); err != nil {
		return err
	}
	return pki.Ensure(ctx, t, Name)
}

func (m *member) refuseToTake(ctx context.Context, r modules.Reader) error {
	data, err := m.hasData(ctx, r)
	if err != nil || data {
		return err
	}
	owner, err := modules.SomebodyElses(ctx, r, m.data, "etcd", "member")
	if err != nil || owner == "" {
		return err
	}
	return runner.Refusing("etcd: %s on %s belongs to %s and is not empty, so it is not given to etcd",
		m.data, m.me.Name, owner).
		Next("set etcd.data_dir to a folder that holds nothing else")
}

func (m *member) decideStart(ctx context.Context, t *runner.Target) (founding.Decision, error) {
	if missing := section.Missing(t.View); missing != "" { // for playbooks without the checks
		return founding.Decision{}, runner.Refuse("etcd is not bootstrapped: %s", missing)
	}
	record, err := founding.ReadRecord(ctx, t, t.Cluster)
	if err != nil {
		return founding.Decision{}, err
	}
	return founding.Discover(ctx, t, founding.Question{
		Me: m.me, Members: m.members, Without: m.BootstrapWithout, Failed: t.Failed, Record: record.ClusterID, RecordPath: founding.RecordPath(t.Cluster),
	})
}
