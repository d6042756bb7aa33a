package etcd

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/regions"
	"github.com/pgrun/pgrun/runner"
)

const (
	forceNewUnit   = "pgrun-etcd-refound.service"
	forceNewConfig = runDir + "/etcd-refound.yml"
	// maxElectionTime is longer than an election takes in a cluster with a quorum.
	maxElectionTime = 10 * time.Second
)

// recoverQuorum restores etcd's quorum during a failover to another site. It restarts the first member at that site
// with force-new-cluster, unless the cluster still has a quorum.
func (r *Role) recoverQuorum(ctx context.Context, t *runner.Target) error {
	left := slices.DeleteFunc(t.Group(Name), func(p runner.Peer) bool { return p.Site != t.Given["to"] })
	if t.Check || !regions.SiteTakesOver(t.View) || len(left) == 0 || left[0].Name != t.Host.Name {
		return nil
	}
	m := newMember(r, t.View)
	quorum := func(ctx context.Context, r modules.Reader) (string, error) {
		return "", m.localClient(r.Get).Health(ctx)
	}
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		for end := time.Now().Add(maxElectionTime); time.Now().Before(end); {
			if m.clusterClient(r.Get).Health(ctx) == nil {
				return nil, nil
			}
			if err := modules.Pause(ctx, pollEvery); err != nil {
				return nil, err
			}
		}
		// force-new-cluster keeps the key-value data. Former members that come back are rejected and exit.
		return &modules.Change{Summary: "it has no quorum", Deadline: 2 * settleTimeout, Apply: m.forceNewCluster}, nil
	}
	return t.Ensure(ctx, modules.Func{Name: "etcd is restarted with force-new-cluster on " + t.Host.Name, Find: find},
		modules.Until{Name: "etcd has a quorum", Met: quorum})
}

// forceNewCluster runs etcd once with force-new-cluster, using a temporary configuration in /run. In the regular
// configuration, that option would remove all other members at every start.
func (m *member) forceNewCluster(ctx context.Context, h modules.Host) error {
	has, err := m.hasData(ctx, h)
	if err != nil {
		return err
	}
	if !has {
		return runner.Refuse("etcd on %s has no data for force-new-cluster", m.me.Name)
	}
	text, err := h.ReadFile(ctx, configPath, 0)
	if err != nil {
		return err
	}
	forced := modules.Content{
		Path: forceNewConfig, Data: append(text, "force-new-cluster: true\n"...), Attributes: modules.Root(0o644),
	}
	_ = h.Job(ctx, forceNewUnit, "stop") // an interrupted run may have left it running
	if err := h.WriteFile(ctx, forced); err != nil {
		return err
	}
	if err := h.Job(ctx, unit, "stop"); err != nil {
		return err
	}
	_, err = h.Exec(ctx, modules.Command{Deadline: settleTimeout, Argv: []string{
		"systemd-run", "--quiet", "--collect", "--unit=" + forceNewUnit, "--uid=etcd", "--gid=etcd", "--service-type=notify",
		"/usr/bin/etcd", "--config-file", forceNewConfig,
	}})
	if err == nil {
		err = h.Job(ctx, forceNewUnit, "stop")
	}
	return errors.Join(err, h.Remove(ctx, forceNewConfig), h.Job(ctx, unit, "start-no-block"))
}
