package patroni

import (
	"cmp"
	"context"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// The synchronous modes.
const (
	synchronousAuto   = "auto"
	synchronousOff    = "off"
	synchronousOn     = "on"
	synchronousQuorum = "quorum"
)

// quorumSince is the first major version of Patroni that supports the mode "quorum". Earlier versions treat it as
// "off".
const quorumSince = 4

// isSynchronous reports whether commits wait for a replica.
func (r *Role) isSynchronous(v *runner.View) bool { return r.publishedMode(v) != synchronousOff }

// publishedMode returns the synchronous mode, with "auto" resolved to "on" or "off". Resolving it to "quorum" needs the
// Patroni versions, which the inventory does not contain.
func (r *Role) publishedMode(v *runner.View) string {
	switch {
	case r.SynchronousMode != synchronousAuto:
		return r.SynchronousMode
	case rest.IsSynchronousByDefault(v):
		return synchronousOn
	}
	return synchronousOff
}

// delayedNote returns a message suffix explaining that a replica count excludes delayed replicas.
func delayedNote(v *runner.View) string {
	names := rest.Delayed(v)
	if len(names) == 0 {
		return ""
	}
	return ": no commit waits for a delayed replica (" + strings.Join(names, ", ") + ")"
}

// withMode returns a copy of r with the given synchronous mode and the effective synchronous_node_count.
func (r *Role) withMode(v *runner.View, mode string) *Role {
	decided := *r
	decided.SynchronousMode, decided.SynchronousNodeCount = mode, r.nodeCount(v)
	return &decided
}

// withOwnMode resolves the mode "auto" for a new cluster, from this host's Patroni version.
func (r *Role) withOwnMode(ctx context.Context, o *runner.Observer) (*Role, error) {
	if r.SynchronousMode != synchronousAuto || !r.isSynchronous(o.View) {
		return r.withMode(o.View, r.publishedMode(o.View)), nil
	}
	packages, err := apt.InstalledPackages(ctx, o)
	if err != nil {
		return nil, err
	}
	return r.withMode(o.View, modeOf(packages["patroni"].Version)), nil
}

// withCommonMode returns a copy of r in which synchronous_mode "auto" is resolved to the best mode that every member's
// Patroni supports.
func (r *run) withCommonMode(ctx context.Context, o *runner.Observer) (*Role, error) {
	if r.SynchronousMode != synchronousAuto || !r.isSynchronous(o.View) {
		return r.withMode(o.View, r.publishedMode(o.View)), nil
	}
	seen := rest.TakeSnapshot(ctx, o, o.Group("postgres"))
	if len(seen.Silent) == 0 {
		return r.withMode(o.View, commonMode(seen)), nil
	}
	// An unreachable member might run an older Patroni, so do not switch to quorum mode now. The mode is resolved again
	// once all hosts are configured.
	live, err := rest.Of(o.Host).Config(ctx, o)
	if err != nil {
		return nil, err
	}
	if rest.Meaning(live["synchronous_mode"]) == synchronousQuorum {
		return r.withMode(o.View, synchronousQuorum), nil
	}
	r.undecided = true
	return r.withMode(o.View, synchronousOn), nil
}

// commonMode returns the best synchronous mode that every member supports.
func commonMode(snapshot rest.Snapshot) string {
	for _, n := range snapshot.Nodes {
		if mode := modeOf(n.Patroni.Version); mode != synchronousQuorum {
			return mode
		}
	}
	return synchronousQuorum
}

// modeOf returns the best synchronous mode that a version of Patroni supports.
func modeOf(version string) string {
	major, _, _ := strings.Cut(versions.Upstream(version), ".")
	if n, err := strconv.Atoi(major); err == nil && n >= quorumSince {
		return synchronousQuorum
	}
	return synchronousOn
}

// refuseLiveQuorum keeps a Patroni without quorum support out of a cluster that uses quorum mode. Such a member would
// treat "quorum" as "off". As the leader it would not wait for replicas, and as a replica it could be promoted while
// missing commits that others have confirmed.
func (r *Role) refuseLiveQuorum(ctx context.Context, t *runner.Target) error {
	packages, err := apt.InstalledPackages(ctx, t)
	if err != nil || packages["patroni"].Version == "" || modeOf(packages["patroni"].Version) == synchronousQuorum {
		return err
	}
	for _, p := range t.Group("postgres") {
		live, err := rest.Of(p).Config(ctx, t)
		if err == nil && rest.Meaning(live["synchronous_mode"]) == synchronousQuorum {
			return runner.Refusing("the cluster runs synchronous_mode quorum, but this host has Patroni %s, which does "+
				"not support it", packages["patroni"].Version).
				Next("set \"synchronous_mode: on\" and run site.yml on the other hosts first").
				Next("or install packages from apt.postgresql.org (see the apt_repo section)")
		}
	}
	return nil
}

// refuseOldPatroni refuses the mode "quorum" if the installed Patroni does not support it and would treat it as "off".
func (r *Role) refuseOldPatroni(ctx context.Context, t *runner.Target) error {
	if r.SynchronousMode == synchronousAuto {
		return r.refuseLiveQuorum(ctx, t)
	}
	if r.SynchronousMode != synchronousQuorum {
		return nil
	}
	offers, err := apt.Offers(ctx, t, "patroni")
	if err != nil {
		return err
	}
	version := cmp.Or(offers["patroni"].Installed,
		offers["patroni"].Candidate) // in check mode it may not be installed yet
	if versions.Upstream(version) != "" && modeOf(version) != synchronousQuorum {
		return runner.Refusing("synchronous_mode: quorum needs Patroni 4, but this host has %s", version).
			Next("set \"synchronous_mode: on\", or install packages from apt.postgresql.org (see the apt_repo section)")
	}
	return nil
}
