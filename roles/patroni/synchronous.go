package patroni

import (
	"cmp"
	"context"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// The synchronous modes.
const (
	synchronousAuto   = "auto"
	synchronousOff    = "off"
	synchronousOn     = "on"
	synchronousQuorum = "quorum"
)

// quorumSince is the first major version of Patroni that knows quorum. Earlier
// ones take quorum for off.
const quorumSince = 4

// waitsForStandby reports whether commits wait for a standby.
func (r *Role) waitsForStandby(v *runner.View) bool { return r.publishedMode(v) != synchronousOff }

// publishedMode decides auto as far as the inventory can: whether commits wait for a standby.
func (r *Role) publishedMode(v *runner.View) string {
	switch {
	case r.SynchronousMode != synchronousAuto:
		return r.SynchronousMode
	case rest.SurvivesLoss(v):
		return synchronousOn
	}
	return synchronousOff
}

// besideDelayed explains a number of standbys that leaves out delayed replicas.
func besideDelayed(v *runner.View) string {
	names := rest.Delayed(v)
	if len(names) == 0 {
		return ""
	}
	return ": no commit waits for a delayed replica (" + strings.Join(names, ", ") + ")"
}

// with returns the role with a mode that was decided, and with the number of standbys.
func (r *Role) with(v *runner.View, mode string) *Role {
	decided := *r
	decided.SynchronousMode, decided.SynchronousNodeCount = mode, r.nodeCount(v)
	return &decided
}

// withOwnMode decides auto for a new cluster, by the Patroni of this host.
func (r *Role) withOwnMode(ctx context.Context, o *runner.Observer) (*Role, error) {
	if r.SynchronousMode != synchronousAuto || !r.waitsForStandby(o.View) {
		return r.with(o.View, r.publishedMode(o.View)), nil
	}
	packages, err := apt.InstalledPackages(ctx, o)
	if err != nil {
		return nil, err
	}
	return r.with(o.View, modeOf(packages["patroni"].Version)), nil
}

// withCommonMode decides auto by the versions that all members run. A member that
// does not answer may run an older Patroni, so the mode stays as it is then, and is
// decided once more when all hosts have applied their part.
func (r *Role) withCommonMode(ctx context.Context, o *runner.Observer) (*Role, error) {
	if r.SynchronousMode != synchronousAuto || !r.waitsForStandby(o.View) {
		return r.with(o.View, r.publishedMode(o.View)), nil
	}
	seen := rest.TakeSnapshot(ctx, o, o.Group("postgres"))
	if len(seen.Silent) == 0 {
		return r.with(o.View, common(seen)), nil
	}
	live, err := rest.Of(o.Host).Config(ctx, o)
	if err != nil {
		return nil, err
	}
	if rest.Meaning(live["synchronous_mode"]) == synchronousQuorum {
		return r.with(o.View, synchronousQuorum), nil
	}
	r.undecided = true
	return r.with(o.View, synchronousOn), nil
}

// common returns the best mode that every member knows.
func common(snapshot rest.Snapshot) string {
	for _, n := range snapshot.Nodes {
		if mode := modeOf(n.Patroni.Version); mode != synchronousQuorum {
			return mode
		}
	}
	return synchronousQuorum
}

// modeOf returns the best mode that a version of Patroni knows.
func modeOf(version string) string {
	major, _, _ := strings.Cut(apt.Upstream(version), ".")
	if n, err := strconv.Atoi(major); err == nil && n >= quorumSince {
		return synchronousQuorum
	}
	return synchronousOn
}

// refuseLiveQuorum keeps a Patroni that takes quorum for off out of a cluster that
// uses it. As the leader it would not wait for standbys, and it could become the
// leader without commits that others have confirmed.
func (r *Role) refuseLiveQuorum(ctx context.Context, t *runner.Target) error {
	packages, err := apt.InstalledPackages(ctx, t)
	if err != nil || packages["patroni"].Version == "" || modeOf(packages["patroni"].Version) == synchronousQuorum {
		return err
	}
	for _, p := range t.Group("postgres") {
		live, err := rest.Of(p).Config(ctx, t)
		if err == nil && rest.Meaning(live["synchronous_mode"]) == synchronousQuorum {
			return runner.Refusing("the cluster runs synchronous_mode quorum, and this host has Patroni %s, "+
				"which does not know it", packages["patroni"].Version).
				Next("write synchronous_mode: on and run this for the other hosts first, " +
					"or take packages from apt.postgresql.org (apt_repo)")
		}
	}
	return nil
}

// refuseOldPatroni refuses a mode that the installed Patroni does not know: it
// would take quorum for off.
func (r *Role) refuseOldPatroni(ctx context.Context, t *runner.Target) error {
	if r.SynchronousMode == synchronousAuto {
		return r.refuseLiveQuorum(ctx, t)
	}
	if r.SynchronousMode != synchronousQuorum {
		return nil
	}
	versions, err := apt.Offers(ctx, t, "patroni")
	if err != nil {
		return err
	}
	version := cmp.Or(versions["patroni"].Installed,
		versions["patroni"].Candidate) // in check mode it may not be installed yet
	if apt.Upstream(version) != "" && modeOf(version) != synchronousQuorum {
		return runner.Refusing("synchronous_mode: quorum needs Patroni 4, and this host has %s", version).
			Next("write synchronous_mode: on, or take packages from apt.postgresql.org (apt_repo)")
	}
	return nil
}
