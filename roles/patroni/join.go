package patroni

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/copyplan"
	"github.com/pgrun/pgrun/roles/internal/member/memberwatch"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/patroni/founding"
	"github.com/pgrun/pgrun/roles/internal/seam"
	"github.com/pgrun/pgrun/roles/internal/status/progress"
	"github.com/pgrun/pgrun/runner"
)

// joinCluster waits until there is a leader and this host is a running member. It does not wait for the clone of a
// large database, which continues in the background.
//
// Gauge: every member's recovery and replay.
func (r *run) joinCluster(ctx context.Context, t *runner.Target) (copying bool, err error) {
	watch := r.asMember().WatchStart(t.View)
	watch.Grace, watch.EndOnCause = t.Patience/2, t.EndOnCause(r.collectCauses)
	founder := founding.Watch{Guard: founding.Guard{Namespace: r.Namespace}, View: t.View,
		Data: member.Server(t.View).Data}
	met := func(ctx context.Context, reader modules.Reader) (string, error) {
		c, err := rest.Of(t.Host).Cluster(ctx, reader)
		if err != nil {
			return "", err
		}
		if c.Leader() == "" {
			return fmt.Sprintf("%d members have registered but none is the leader", len(c.Members)),
				founder.Abandoned(ctx, reader)
		}
		return whyNotLeader(ctx, reader, t.View, c.Leader())
	}
	report := r.asMember().Kit(t).ReportProgress().AsFailed()
	failed := func(ctx context.Context, reader modules.Reader) error {
		return cmp.Or(watch.FailedToLead(ctx, reader), report(ctx, reader))
	}
	wait := modules.Until{Name: "there is a leader", Met: met, Failed: failed}
	if err := t.Ensure(ctx, wait, r.replaceHalfRewound(t)); err != nil {
		return false, err
	}
	state, err := awaitMember(ctx, t, "this host is a member", watch, nil)
	return state == stillCopying, err
}

// joinState is how far a member is when the wait for it ends.
type joinState int

const (
	joined joinState = iota
	stillCopying
	stillCatchingUp
)

// awaitMember waits until this host is a running member. A long copy or catching up is left to go on by itself. If the
// callback named first is not nil, every poll begins by calling it. The wait continues as long as the callback returns
// a reason to wait.
//
// Gauge: the member's copy, rewind, recovery or WAL to replay.
func awaitMember(ctx context.Context, t *runner.Target, name string, watch *memberwatch.Watch,
	first func(context.Context, modules.Reader) string,
) (joinState, error) {
	state, join := joined, progress.FollowJoin(ctx, t)
	met := func(ctx context.Context, reader modules.Reader) (string, error) {
		if first != nil {
			if missing := first(ctx, reader); missing != "" {
				return missing, nil
			}
		}
		missing, copies, err := member.Missing(ctx, reader, t.View)
		if missing == "" {
			return "", err
		}
		missing = withCause(missing, join.Report(ctx, reader))
		if join.CanLeaveCatchUp() {
			state = stillCatchingUp
			return "", nil
		}
		if !copies || !join.CanLeaveCopy() {
			return missing, nil
		}
		if goesOn, err := watch.CopyGoesOn(ctx, reader); !goesOn {
			return missing, err
		}
		state = stillCopying
		return "", nil
	}
	wait := modules.Until{Name: name, Every: 250 * time.Millisecond, Met: met, Failed: watch.Failed}
	if err := t.Ensure(ctx, wait); err != nil {
		return state, err
	}
	memberwatch.ReportCopy(ctx, t, state == stillCopying)
	warnOfUnfinishedJoin(ctx, t, state, join.Last)
	return state, nil
}

func withCause(missing, cause string) string { return strings.TrimSuffix(missing+"; "+cause, "; ") }

func warnOfUnfinishedJoin(ctx context.Context, t *runner.Target, state joinState, last gauge.Progress) {
	switch state {
	case joined:
	case stillCopying:
		t.Skip(ctx, "replica streams", withCause("it is still cloning", last.String()))
		t.Warn("%s is still cloning and is not a replica until that finishes. For its progress, see `pgrun status`",
			t.Host.Name)
	case stillCatchingUp:
		t.Skip(ctx, "replica streams", "it is still catching up")
		t.Warn("%s is still catching up (%s). For its progress, see `pgrun status`", t.Host.Name, last.Describe())
	}
}

// whyNotLeader returns why the member that holds the leader key in etcd is not acting as the leader, or "" if it is.
// The key of a lost leader remains for up to ttl.
func whyNotLeader(ctx context.Context, r modules.Reader, v *runner.View, name string) (missing string, err error) {
	for _, p := range v.Group("postgres") {
		if p.Name != name {
			continue // another check reports a leader that is not in the inventory
		}
		switch n, err := rest.Of(p).Node(ctx, r); {
		case err != nil:
			return "", fmt.Errorf("etcd names %s as the leader: %w", name, err)
		case !n.Up(): // Patroni reports "stopped" during a crash recovery too
			return fmt.Sprintf("etcd names %s as the leader, but its PostgreSQL accepts no connections", name), nil
		case !n.HoldsLock():
			return fmt.Sprintf("etcd names %s as the leader, but its PostgreSQL is %s (%s)", name, n.Role, n.State), nil
		}
	}
	return "", nil
}

// announceReinit lets the leader predict the copy that reinit.yml makes.
func (r *Role) announceReinit(ctx context.Context, t *runner.Target) error {
	c, _ := rest.Of(t.Host).Cluster(ctx, t) // a member that does not respond predicts nothing
	copyplan.Announce(ctx, t, c, t.Given["host"], r.CopyMaxRateMB)
	return nil
}

// awaitReinit waits for the reinitialized member. begun is as awaitMember's callback.
func (r *run) awaitReinit(
	ctx context.Context, t *runner.Target, begun func(context.Context, modules.Reader) string,
) error {
	watch := r.asMember().WatchStart(t.View)
	// short: this run does not reconfigure the leader, so only a restart of the leader is tolerated
	watch.Grace, watch.EndOnCause = t.Patience/8, t.EndOnCause(r.collectCauses)
	state, err := awaitMember(ctx, t, "this host is a member again", watch, begun)
	if err != nil {
		return err
	}
	switch state {
	case stillCopying:
		return nil
	case stillCatchingUp:
		return r.ensureServerLocales(ctx, t)
	default:
		return seam.InOrder(r.awaitOwnSlots, r.ensureServerLocales, r.hastenSyncReplica)(ctx, t)
	}
}

// replaceHalfRewound reinitializes a former leader if pg_rewind ran out of disk space while writing. Such data never
// becomes consistent, and pg_rewind cannot repair it. Nothing is lost: pg_rewind would have removed any data that only
// this host had.
func (r *Role) replaceHalfRewound(t *runner.Target) modules.Module {
	return modules.Func{Name: "data that pg_rewind left half written",
		Find: func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
			n, err := rest.Of(t.Host).Node(ctx, reader)
			if err != nil || n.HoldsLock() || !slices.Contains([]string{"starting", "start failed", "stopped", "crashed"},
				n.State) {
				return nil, nil // the wait for this member reports any error
			}
			if half, err := isHalfRewound(ctx, reader, member.Server(t.View).Data); err != nil || !half {
				return nil, err
			}
			if err := r.asMember().RequireReconnection(ctx, t.Observer, t.Host.Name); err != nil {
				return nil, err
			}
			if err := r.asMember().RequireOtherLeader(ctx, t.Observer); err != nil {
				return nil, err
			}
			change, err := r.asMember().RequestCopy(t).Check(ctx, reader)
			if err == nil {
				change.Summary = "it ran out of space, so the data is copied again"
				change.Label.Reason = "pg_rewind ran out of space, and left the data half written"
			}
			return change, err
		}}
}

// rewindOrCopy matches the lines in Patroni's log that record the outcome of a rewind or clone.
const rewindOrCopy = `pg_rewind: (error: could not write file|Done!)|replica has been created using`

// noSpace matches the log line of a partial rewind. A failure before pg_rewind starts writing leaves the data intact.
var noSpace = regexp.MustCompile(`^pg_rewind: error: could not write file .*: No space left on device`)

// isHalfRewound reports whether the last pg_rewind of the data directory ran out of disk space.
func isHalfRewound(ctx context.Context, r modules.Reader, data string) (bool, error) {
	// PG_VERSION dates from the last clone, since pg_rewind does not touch it. Older log lines concern earlier data, so
	// the search starts at that file's timestamp.
	version, err := modules.Lookup(ctx, r, path.Join(data, "PG_VERSION"))
	if err != nil || version == nil {
		return false, err
	}
	return noSpace.MatchString(journald.FindLast(ctx, r, conf.Unit, version.Changed, rewindOrCopy)), nil
}
