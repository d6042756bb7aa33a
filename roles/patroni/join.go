package patroni

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/memberwatch"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/founding"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/internal/wipe"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// joinCluster waits until there is a leader and this host is a running member. It does not wait for the clone of a
// large database, which continues in the background.
func (r *Role) joinCluster(ctx context.Context, t *runner.Target) (copying bool, err error) {
	watch := r.asMember().WatchStart(t.View)
	watch.Grace, watch.EndOnCause = t.Patience/2, t.EndOnCause(r.collectStatus)
	founder := founding.Watch{Guard: founding.Guard{Namespace: r.Namespace}, View: t.View,
		Data: member.Server(t.View).Data}
	if err := t.Ensure(ctx,
		modules.Until{Name: "there is a leader", Met: func(ctx context.Context, reader modules.Reader) (string, error) {
			c, err := rest.Of(t.Host).Cluster(ctx, reader)
			if err != nil {
				return "", err
			}
			if c.Leader() == "" {
				if err := founder.Abandoned(ctx, reader); err != nil {
					return "", err
				}
				return fmt.Sprintf("%d members have registered but none is the leader", len(c.Members)), nil
			}
			return whyNotLeader(ctx, reader, t.View, c.Leader())
		}, Failed: watch.FailedToLead}, r.replaceHalfRewound(t)); err != nil {
		return false, err
	}
	return awaitMember(ctx, t, "this host is a member", watch, nil)
}

// awaitMember waits until this host is a running member, or has spent most of the timeout cloning the leader. If the
// callback named first is not nil, every poll begins by calling it. The wait continues as long as the callback returns
// a reason to wait.
func awaitMember(ctx context.Context, t *runner.Target, name string, watch *memberwatch.Watch,
	first func(context.Context, modules.Reader) string,
) (copying bool, err error) {
	begin := time.Now()
	met := func(ctx context.Context, reader modules.Reader) (string, error) {
		if first != nil {
			if missing := first(ctx, reader); missing != "" {
				return missing, nil
			}
		}
		missing, copies, err := member.Missing(ctx, reader, t.View)
		if !copies || time.Since(begin) <= t.Patience*3/4 {
			return missing, err
		}
		if copying, err = watch.CopyGoesOn(ctx, reader); copying {
			return "", nil
		}
		return missing, err
	}
	err = t.Ensure(ctx, modules.Until{Name: name, Every: 500 * time.Millisecond, Met: met, Failed: watch.Failed})
	if err == nil && copying {
		t.Skip(ctx, "replica streams", "it is still cloning the leader")
		t.Warn("%s is still cloning the leader and is not a replica until that finishes: `pgrun status` shows when it is "+
			"streaming, or why the clone failed", t.Host.Name)
	}
	return copying, err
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
		case !n.HoldsLock():
			return fmt.Sprintf("etcd names %s as the leader, but its PostgreSQL is %s (%s)", name, n.Role, n.State), nil
		}
	}
	return "", nil
}

func reinitDue(_ context.Context, o *runner.Observer) (string, error) {
	name := o.Given["host"]
	switch {
	case slices.Contains(o.Failed, name): // that is reported already, with its own exit code
		return "", nil
	case slices.Contains(o.LeftOut, name):
		return "", runner.Refuse("%s cannot be reinitialized, because it is not in this run (%s)", name,
			o.ExplainLeftOut(name))
	case name != o.Host.Name:
		return "", nil
	}
	return "requested", nil
}

// checkReinit refuses to reinitialize the leader. It also refuses to reinitialize a replica while there is no leader to
// clone.
func (r *Role) checkReinit(ctx context.Context, o *runner.Observer) error {
	if wipe.IsNeeded(ctx, o, o.View) {
		_, err := r.asReplica(o.View).Prepare(ctx, o)
		return err
	}
	snapshot := rest.TakeSnapshot(ctx, o, o.Group("postgres"))
	delete(snapshot.Nodes, o.Host.Name) // its state does not matter
	name, refused := r.healthGate(o.View).Leader(snapshot)
	c, err := rest.Of(o.Host).Cluster(ctx, o)
	switch {
	case err != nil:
		return err
	case c.Leader() == o.Host.Name:
		return runner.Refusing("%s is the leader, so its data is not deleted", o.Host.Name).
			Next("switch over first")
	case refused != "":
		return runner.Refuse("%s", refused)
	case snapshot.Clusters[name].Pause:
		return runner.Refusing("Patroni is paused").
			Next("find out who paused it and why, then run resume.yml")
	}
	return nil
}

// runReinit implements the "reinit" action, in which Patroni replaces this replica's data with a copy of the leader's.
// pgrun does not wait for the clone of a large database, which continues in the background.
func (r *Role) runReinit(ctx context.Context, t *runner.Target) error {
	if wipe.IsNeeded(ctx, t, t.View) {
		return r.reinitWithoutPatroni(ctx, t)
	}
	t.Plan(0, "its data is deleted and copied from the leader")
	before, err := rest.Of(t.Host).Node(ctx, t)
	if err != nil {
		return err
	}
	// These steps must succeed before any data is deleted.
	if err := r.ensureLocales(ctx, t); err != nil {
		return err
	}
	if err := r.prepareCloneDirs(ctx, t, before); err != nil {
		return err
	}
	if before.Copies() {
		t.Skip(ctx, copyStep, "it is already being copied: another request would start over")
	} else if err := t.Ensure(ctx, r.copyFromLeader(t)); err != nil || t.Check {
		return err
	}
	begun := func(ctx context.Context, reader modules.Reader) string {
		if n, err := rest.Of(t.Host).Node(ctx, reader); err == nil && n.Started == before.Started && n.Started != "" {
			return "the copy has not started"
		}
		return ""
	}
	return r.awaitReinit(ctx, t, begun)
}

func (r *Role) asReplica(v *runner.View) wipe.Replica {
	return wipe.Replica{Member: r.asMember(), View: v, Locations: postgresSection(v).Locations()}
}

// reinitWithoutPatroni deletes the data itself, and starts Patroni, which then copies the leader. Each step can be
// repeated.
func (r *Role) reinitWithoutPatroni(ctx context.Context, t *runner.Target) error {
	locations, err := r.leaderLocations(ctx, t, 0)
	if err != nil {
		return err
	}
	replica := r.asReplica(t.View)
	replica.Locations = slices.Concat(replica.Locations, locations)
	plan, err := replica.Prepare(ctx, t)
	if err != nil {
		return err
	}
	t.Plan(0, "%s", plan)
	// These steps must succeed before any data is deleted.
	if err := r.ensureLocales(ctx, t); err != nil {
		return err
	}
	if plan.HasControl { // otherwise the directories may hold what is about to be deleted
		if err := ensureLocations(ctx, t, locations); err != nil {
			return err
		}
	}
	if err := t.Ensure(ctx, replica.Step()); err != nil || t.Check {
		return err
	}
	if err := ensureLocations(ctx, t, locations); err != nil {
		return err
	}
	if err := t.Ensure(ctx, conf.Service()); err != nil {
		return err
	}
	return r.awaitReinit(ctx, t, nil)
}

// awaitReinit waits for the reinitialized member. begun is as awaitMember's callback.
func (r *Role) awaitReinit(
	ctx context.Context, t *runner.Target, begun func(context.Context, modules.Reader) string,
) error {
	watch := r.asMember().WatchStart(t.View)
	// short: this run does not reconfigure the leader, so only a restart of the leader is tolerated
	watch.Grace, watch.EndOnCause = t.Patience/8, t.EndOnCause(r.collectStatus)
	copying, err := awaitMember(ctx, t, "this host is a member again", watch, begun)
	if err != nil {
		return err
	}
	if copying {
		return nil
	}
	if err := r.awaitOwnSlots(ctx, t); err != nil {
		return err
	}
	return r.ensureServerLocales(ctx, t)
}

// prepareCloneDirs creates the empty directories that the leader's tablespaces need on this host.
func (r *Role) prepareCloneDirs(ctx context.Context, t *runner.Target, now rest.Node) error {
	locations, err := r.leaderLocations(ctx, t, 0)
	if err != nil {
		return err
	}
	if !now.Copies() {
		found, err := clearPartialClone(ctx, t, slices.Concat(locations, postgresSection(t.View).Locations()))
		if err != nil {
			return err
		}
		if found && t.Check { // a real run would have emptied the directories
			return nil
		}
	}
	return ensureLocations(ctx, t, locations)
}

const copyStep = "copy the data from the leader"

func (r *Role) copyFromLeader(t *runner.Target) modules.Module {
	return modules.Always(copyStep,
		modules.Change{Summary: "requested", Apply: func(ctx context.Context, h modules.Host) error {
			return r.asMember().API(t.Host).Reinitialize(ctx, h)
		}, Deadline: rest.RestartDeadline})
}

// clearPartialClone deletes the WAL and tablespace files left by an interrupted clone, for reinit.yml. pg_basebackup
// requires these directories to be empty. Patroni cannot clear them itself: it finds them through symlinks in the data
// directory, but an interrupted clone has not created those symlinks yet.
func clearPartialClone(ctx context.Context, t *runner.Target, locations []string) (found bool, err error) {
	major := clusterSection(t.View).PostgresVersion
	paths := postgresSection(t.View).Paths(major, t.Cluster)
	whole, err := postgres.HoldsData(ctx, t, paths.Data)
	if err != nil {
		return false, err
	}
	if whole {
		return false, nil
	}
	left, err := entriesOf(ctx, t, locations, fmt.Sprintf("PG_%d_", major))
	if err != nil {
		return false, err
	}
	if paths.WAL != "" {
		wal, err := entriesOf(ctx, t, []string{paths.WAL}, "")
		if err != nil {
			return false, err
		}
		left = append(left, wal...)
	}
	if len(left) == 0 {
		return false, nil
	}
	remove := func(ctx context.Context, h modules.Host) error {
		// not as root, because postgres could have placed symlinks in these directories
		_, err := h.Exec(ctx, modules.Command{
			Argv: append([]string{"rm", "--recursive", "--force"}, left...), User: postgres.Superuser, Deadline: time.Hour,
		})
		return err
	}
	return true, t.Ensure(ctx, modules.Always("leftover WAL and tablespaces",
		modules.Change{Summary: "deleted", Deadline: time.Hour, Apply: remove}))
}

// entriesOf returns the paths of the entries in these directories whose names start with prefix.
func entriesOf(ctx context.Context, r modules.Reader, dirs []string, prefix string) ([]string, error) {
	var paths []string
	for _, dir := range dirs {
		names, err := r.ReadDir(ctx, dir)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			if strings.HasPrefix(name, prefix) {
				paths = append(paths, dir+"/"+name)
			}
		}
	}
	return paths, nil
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
			if err := r.checkReinit(ctx, t.Observer); err != nil {
				return nil, err
			}
			change, err := r.copyFromLeader(t).Check(ctx, reader)
			if err == nil {
				change.Summary = "it ran out of space, so the data is copied from the leader"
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
	// Without --reverse, systemd before 252 searches only the last line.
	last, err := r.Query(ctx, modules.Command{Argv: []string{
		"journalctl", "--no-pager", "--quiet", "--output=cat", "--unit=" + conf.Unit,
		fmt.Sprintf("--since=@%d", version.Changed.Unix()),
		"--reverse", "--lines=1", "--grep=" + rewindOrCopy,
	}})
	return err == nil && noSpace.Match(last.Stdout), nil // journalctl fails if nothing matches
}
