package etcd

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/etcd/founding"
	"github.com/pgrun/pgrun/roles/internal/state/regionstate"
	"github.com/pgrun/pgrun/runner"
)

const (
	forceNewUnit   = "pgrun-etcd-refound.service"
	forceNewConfig = runDir + "/etcd-refound.yml"
	// forceNewOptions also make etcd take a snapshot, so that later members copy its database instead of replaying its
	// log. The two can differ: after a crash, force-new-cluster drops entries from the log that were already applied.
	forceNewOptions = "force-new-cluster: true\nsnapshot-count: 1\n"
	// maxElectionTime is longer than an election takes in a cluster with a quorum.
	maxElectionTime = 10 * time.Second
)

// recoverQuorum restores etcd's quorum during a failover to another site. It restarts the first member at that site
// with force-new-cluster, unless the cluster still has a quorum.
func (r *Role) recoverQuorum(ctx context.Context, t *runner.Target) error {
	to := regionstate.ParseVariables(t.Given).To
	left := slices.DeleteFunc(t.Group(Name), func(p runner.Peer) bool { return p.Site != to })
	if t.Check || !regionstate.SiteTakesOver(t.View) || len(left) == 0 || left[0].Name != t.Host.Name {
		return nil
	}
	return newMember(r, t.View).forceQuorum(ctx, t, maxElectionTime)
}

// servesReads reports whether a linearizable read succeeds, which proves a quorum. The health check would also fail for
// an alarm, such as CORRUPT.
func servesReads(ctx context.Context, etcd api.Client) bool {
	_, _, err := etcd.Get(ctx, []byte("health"))
	return err == nil
}

// hasQuorum reports whether any member has a quorum, now or within the given time.
//
// Bounded: one election of etcd.
func (m *member) hasQuorum(ctx context.Context, r modules.Reader, within time.Duration) bool {
	serves := func(known founding.Member) bool { return servesReads(ctx, api.New(r.Get, known.Client)) }
	for end := time.Now().Add(within); !slices.ContainsFunc(m.members, serves); {
		if !time.Now().Before(end) || modules.Pause(ctx, pollEvery) != nil {
			return false
		}
	}
	return true
}

// forceQuorum makes this member the only one, unless the cluster has a quorum within the given time.
//
// Bounded: etcd holds a few keys, whatever the size of the database.
func (m *member) forceQuorum(ctx context.Context, t *runner.Target, within time.Duration) error {
	quorum := func(ctx context.Context, r modules.Reader) (string, error) {
		if !servesReads(ctx, m.localClient(r.Get)) {
			return "etcd on " + m.me.Name + " serves no reads", nil
		}
		return "", nil
	}
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		if m.hasQuorum(ctx, r, within) {
			return nil, nil
		}
		if err := context.Cause(ctx); err != nil {
			return nil, err
		}
		// force-new-cluster keeps the key-value data. Former members that come back are rejected and exit.
		return &modules.Change{
			Label:   modules.VerbRestart.Of("etcd with force-new-cluster").Because("etcd had no quorum"),
			Summary: "it has no quorum", Deadline: 2 * settleTimeout, Apply: m.forceNewCluster,
		}, nil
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
		return runner.Refusing("etcd on %s has no data for force-new-cluster", m.me.Name)
	}
	text, err := h.ReadFile(ctx, configPath, 0)
	if err != nil {
		return err
	}
	forced := modules.Content{
		Path: forceNewConfig, Data: append(text, forceNewOptions...), Attributes: modules.Root(0o644),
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
