package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/duration"
	"github.com/pgrun/pgrun/internal/hostcmd/clonesource"
	"github.com/pgrun/pgrun/internal/hostcmd/inert"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// job is a restore on one host.
type job struct {
	*runner.Target
	request restorekit.Request
	target  target
	stanza  repo.Stanza
	from    repo.Backup
	// archives are the numbers of the repositories that may have the WAL written since the backup.
	archives []int
	// isOtherCluster is set if the repository holds a different cluster than the one on these hosts. The restore brings
	// that cluster's data here.
	isOtherCluster bool
	// leaderLSN is the local server's current WAL position, or "" if it is not the leader.
	leaderLSN string
	plan      *restorestate.Plan // nil before the restore has begun
	server    postgres.Server
	// wal is the directory under postgres.wal_dir, or "". locations are the directories of postgres.tablespaces.
	wal       string
	locations []string
	// source is the cluster that is being cloned, or "" in a restore.
	source string
	// isFirstClone is set if the cluster that gets the clone is empty.
	isFirstClone bool
	// hasSkippedArchiving is set if the leader's backlog of WAL was not waited for.
	hasSkippedArchiving bool
	// overrides are further settings for the servers that run on the restored data.
	overrides inert.Settings
}

// repoClient returns the client for the repositories that the data comes from.
func (j *job) repoClient() repo.Client {
	if j.source != "" {
		return repo.Client{Stanza: j.source, ConfigFile: clonesource.ConfigFile}
	}
	return repo.Of(j.View)
}

func newJob(t *runner.Target, plan *restorestate.Plan) *job {
	pg, dirs := postgres.Wanted(t.View), runner.Section[*postgres.Role](t.View).Locations()
	return &job{Target: t, request: restorekit.ParseRequest(t.Given), plan: plan, server: pg.Server(), wal: pg.WAL,
		locations: dirs}
}

// restoredDir returns the directory that the data is restored to, next to the current data.
func (j *job) restoredDir() string { return j.server.Data + restorekit.RestoredSuffix }

func loadJob(ctx context.Context, t *runner.Target) (*job, error) {
	j := newJob(t, nil)
	var err error
	if j.target, err = targetOf(t.Given); err != nil {
		return nil, err
	}
	if j.plan, err = restorestate.Read(ctx, t.Get, t.View); err != nil {
		return nil, err
	}
	switch {
	case j.plan == nil:
	case j.plan.Target == j.target.text:
		j.target.began = j.plan.Began
	case j.plan.Followed: // an earlier restore, which lacks only its backup
		j.plan = nil
	default:
		return nil, runner.Refusing("a restore to another target has not finished").
			Next("run restore.yml for %s first", j.plan.Target).Next("or, " + rollbackAdvice)
	}
	return j, nil
}

// CheckRestorable refuses a restore that cannot succeed, before anything is changed.
func CheckRestorable(ctx context.Context, t *runner.Target) error {
	j, err := loadJob(ctx, t)
	if err != nil {
		return err
	}
	if over, err := j.lacksOnlyBackup(ctx); over || err != nil {
		return err
	}
	if missing := t.Unreached(t.Group("postgres")); len(missing) > 0 {
		return runner.Refusing("%s cannot be reached", strings.Join(missing, ", ")).
			Because("it could later become the leader with its old data").
			Next("bring it back, or switch it off and remove it from the inventory").Next("then run this again")
	}
	if err := j.refuseOrphaned(ctx); err != nil || j.plan != nil && j.plan.Replaced {
		return err
	}
	if err := refusePaused(ctx, t.Observer); err != nil {
		return err
	}
	return runInOrder(ctx, j.selectBackup, j.refuseGapOnce, j.refuseDeletion, j.refuseFutureLSN, j.refuseMount,
		j.checkExternalDirs, j.refuseFull, j.resetReplicaPlan, j.announcePlan)
}

// refuseOrphaned refuses to continue a restore if the restored data was lost with the host that ran the restore.
// Continuing would stop the other members, or remove their data, for nothing.
func (j *job) refuseOrphaned(ctx context.Context) error {
	// If another member is already the leader on the restored data, the restore can continue.
	if j.plan == nil || !j.plan.Orphaned(j.View) || j.plan.Replaced && restorekit.FindLeader(ctx, j, j.View) != "" {
		return nil
	}
	return j.addUndoLoss(ctx, runner.Refusing("%s, which restored the data, is no longer in the inventory", j.plan.Host).
		Next("to roll back to the other members' old data, run `pgrun restore-undo.yml`").Next("then run this again"))
}

// refuseGapOnce leaves the listing of the archive to the host that restores.
func (j *job) refuseGapOnce(ctx context.Context) error {
	if host, err := j.restoringHost(ctx); host != j.Host.Name {
		return err
	}
	return j.refuseGap(ctx)
}

func (j *job) selectBackup(ctx context.Context) error {
	has, err := repo.Read(ctx, j, repo.Of(j.View))
	if err != nil {
		return err
	}
	if err := j.refuseUnreadableRepo(ctx, has); err != nil {
		return err
	}
	past, err := restorestate.ReadPast(ctx, j.Get, j.View)
	if err != nil {
		return err
	}
	if j.target, err = j.target.withTimeline(j.earlierRestores(past, has)); err != nil {
		return err
	}
	if err := j.refuseOtherMajor(has); err != nil {
		return err
	}
	system := j.currentSystemID(ctx)
	has = has.Prefer(system)
	if j.from, err = j.target.bestBackup(ctx, j, repo.Of(j.View), has); err != nil {
		return err
	}
	j.stanza, j.archives = has, has.Having(j.from)
	j.isOtherCluster = system != "" && system != has.Current(j.from.Database.Repository)
	if j.isOtherCluster && j.target.isFullRecovery() { // nothing on these hosts shows where the archive should end
		return has.Readable()
	}
	return nil
}

// currentSystemID returns the system identifier of the cluster's current data, or "" if there is none.
func (j *job) currentSystemID(ctx context.Context) (system string) {
	for _, n := range rest.TakeSnapshot(ctx, j, j.Group("postgres")).Nodes {
		system = cmp.Or(system, n.System)
	}
	if system == "" { // no member is running
		system, _ = j.systemIn(ctx, j, j.server.Data)
	}
	return system
}

var errOtherMajor = errors.New("the target needs a backup of another major version")

// refuseOtherMajor refuses a target whose backup is from another major version.
func (j *job) refuseOtherMajor(has repo.Stanza) error {
	from, _ := j.target.findBackup(has) // selectBackup reports a missing backup
	major := has.Major(from)
	if major == 0 || major == j.server.Major {
		return nil
	}
	return runner.Refusing("%w", errOtherMajor).
		Because("%s is from PostgreSQL %d, but the cluster has %d", from.Label, major, j.server.Major).
		Next("to recover tables from that backup, run restore-copy.yml with the same target").
		Next("or see \"Backups from before\" in docs/major-upgrade.md")
}

// refuseUnreadableRepo refuses to continue with an unreadable repository if missing WAL could end the recovery early
// without anyone noticing.
func (j *job) refuseUnreadableRepo(ctx context.Context, has repo.Stanza) error {
	if j.target.isFullRecovery() && restorekit.FindLeader(ctx, j, j.View) == "" && !j.needsAllWAL() {
		return has.Readable()
	}
	err := has.Failure()
	if err != nil && !runner.IsRefused(err) {
		j.Warn("the restore continues without one of the repositories: %v", err)
		return nil
	}
	return err
}

// restoringHost returns the host that runs the restore. This is the leader if there is one; otherwise the host that the
// operator names, or by default the first member.
func (j *job) restoringHost(ctx context.Context) (string, error) {
	if j.plan != nil {
		return j.plan.Host, nil
	}
	members := j.Group("postgres")
	for _, c := range rest.TakeSnapshot(ctx, j, members).Clusters {
		if leader := c.Leader(); leader != "" {
			return leader, nil
		}
	}
	name := j.request.Host
	for _, p := range members {
		switch delayed := rest.Delay(p) > 0; {
		case delayed && p.Name == name:
			return "", runner.Refusing("%s is a delayed replica, which never becomes the leader", name).Next("name another host")
		case !delayed && (name == "" || p.Name == name):
			return p.Name, nil
		}
	}
	return "", runner.Refusing("%q is not a database host of %s", name, j.Cluster)
}

// announcePlan reports in check mode what the restore would do.
func (j *job) announcePlan(ctx context.Context) error {
	host, err := j.restoringHost(ctx)
	if err != nil {
		return err
	}
	if host != j.Host.Name {
		return nil
	}
	if j.plan == nil { // otherwise Prepare warns, since it knows which backup is resumed
		j.warnOfDamage()
	}
	j.warnOfGap(ctx)
	whose := j.Cluster
	if j.isOtherCluster {
		whose = "another cluster that had this name"
	}
	j.Plan(0, "the data is restored to %s, from a backup of %s that ended at %s (%s): %s%s", j.target.text, whose,
		j.from.End().UTC().Format(time.RFC3339), repo.Size(j.from.Info.Size), j.describeLoss(time.Now()), j.describeRisk())
	if j.isOtherCluster {
		j.Plan(0, "the restore is refused after the copy if that cluster still responds or archives WAL")
	}
	if present := j.takeCurrentCensus(ctx, j); present != nil {
		j.expectedLosses(present).Announce(j.Target)
	}
	j.announceRoles(ctx)
	replicas := "start on the copies that they have made meanwhile"
	if j.replicasCopyAfter() {
		replicas = "copy it"
	}
	outage, parts := j.estimateOutage(ctx)
	if j.plan != nil && j.plan.Halted && restorekit.FindLeader(ctx, j, j.View) == "" {
		outage = 0 // an earlier run has stopped the members, and a refusal would keep them stopped
	}
	j.Plan(outage, "all members of %s stop, the restored data replaces %s, and the replicas %s; the old data "+
		"stays in %s.before-...%s", j.Cluster, j.server.Data, replicas, j.server.Data, parts)
	return nil
}

// describeLoss describes the writes that the restore discards. They include those that clients make until the members
// stop.
func (j *job) describeLoss(now time.Time) string {
	since, qualifier := j.target.identicalUntil(j.from), ""
	switch {
	case j.isOtherCluster:
		return "the current data of " + j.Cluster + " is replaced"
	case since.IsZero():
		return "what was not archived is lost"
	case j.target.kind != "immediate" && !since.Equal(j.target.at):
		qualifier = "at most "
	}
	return fmt.Sprintf("the cluster loses everything written after that point (%sthe last %s so far)",
		qualifier, duration.Long(now.Sub(since)))
}
