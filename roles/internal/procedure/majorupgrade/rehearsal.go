package majorupgrade

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/diskfree"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/etcd/journal"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// runRehearsal finds what would make an upgrade fail, without downtime. With -e rehearse=true, the run ends after this
// step.
func (u Upgrade) runRehearsal(ctx context.Context, t *runner.Target) error {
	if t.Check || parseVariables(t).rehearse {
		t.EndRun()
	}
	open, err := journal.Read(ctx, t, t.View)
	if err != nil {
		return err
	}
	if open != nil {
		return u.checkOpenProcedure(ctx, t, open)
	}
	wanted := postgres.Wanted(t.View)
	running, err := postgres.Running(ctx, t.Observer)
	switch {
	case err != nil:
		return err
	case running.Major == 0:
		return runner.Refusing("%s has no data to upgrade", t.Host.Name).
			Next("run site.yml with cluster.postgres_version set to the cluster's current version, then raise the version")
	case running.Major == wanted.Major:
		t.Warn("the cluster has PostgreSQL %d already: to upgrade it, raise cluster.postgres_version", wanted.Major)
		return nil
	case running.Major > wanted.Major:
		return runner.Section[*postgres.Role](t.View).RefuseOtherMajor(ctx, t, wanted.Major, t.Cluster)
	}
	if err := u.Healthy(ctx, t.Observer); err != nil {
		return err
	}
	if err := u.RequireReconnection(ctx, t.Observer); err != nil {
		return err
	}
	c, err := member.Cluster(ctx, t.Observer)
	if err != nil {
		return err
	}
	j := u.newJob(t, &upgradestate.Plan{From: running.Major, To: wanted.Major, Leader: c.Leader()})
	j.plan.Kept = j.chooseRollbackReplica()
	return j.rehearseMember(ctx)
}

// checkOpenProcedure refuses if there is an unfinished procedure that this run cannot resume.
func (u Upgrade) checkOpenProcedure(ctx context.Context, t *runner.Target, open *runner.Journal) error {
	plan, err := upgradestate.Read(ctx, t.Get, t.View)
	switch {
	case err != nil:
		return err
	case plan == nil:
		return runner.Refusing("%s is unfinished", open.Procedure).Because("%s", open.What).
			Next("complete that procedure first by running its playbook again")
	case parseVariables(t).rehearse:
		return refuseRehearsal(t, plan, open)
	case isUndoLost(t, plan):
		return u.newJob(t, plan).abortUndo(ctx)
	case plan.Phase == upgradestate.Undoing || plan.Phase == upgradestate.Undone:
		return upgradestate.Procedure().Refusal(t.View, *open)
	}
	return announceResume(ctx, t, plan)
}

// isUndoLost reports whether an undo has to be abandoned: the rollback replica was removed from the inventory during
// the undo, and the inventory specifies the new version again.
func isUndoLost(t *runner.Target, plan *upgradestate.Plan) bool {
	return plan.Phase == upgradestate.Undoing && !t.Has("postgres", plan.Kept) && plan.To == member.Major(t.View)
}

// refuseRehearsal refuses a rehearsal while an upgrade is unfinished, and explains how to complete that upgrade first.
func refuseRehearsal(t *runner.Target, plan *upgradestate.Plan, open *runner.Journal) error {
	refusal := runner.Refusing("cannot rehearse while an upgrade is unfinished").Because("%s", open.What)
	upgrade := advice.Command("major-upgrade.yml", "-e", "consent="+t.Cluster)
	undo := advice.Command("major-upgrade-undo.yml", "-e", "consent="+t.Cluster)
	switch {
	case plan.Returns():
		return refusal.Next("to roll back to PostgreSQL %d with no data loss before you rehearse, run %s", plan.From, undo).
			Next("or, to roll back and start over, run %s", upgrade)
	case plan.Phase == upgradestate.Undone || plan.Phase == upgradestate.Undoing && !isUndoLost(t, plan):
		return refusal.Next("to complete the rollback before you rehearse, run %s", undo)
	}
	return refusal.Next("to continue with PostgreSQL %d, run %s", plan.To, upgrade).
		Next("to complete the upgrade, add -e finish=true")
}

// announceResume describes in the printed plan how this run continues an unfinished upgrade.
func announceResume(ctx context.Context, t *runner.Target, plan *upgradestate.Plan) error {
	switch {
	case plan.Returns():
		t.Plan(0, "rolls back to PostgreSQL %d because the upgrade was interrupted, then starts over", plan.From)
		if procedure.IsJournalWriter(t) {
			t.Plan(assumeOutage(t), "all members stop again for pg_upgrade, after a new rehearsal")
		}
	case plan.To != member.Major(t.View):
		return runner.Refusing("cluster.postgres_version is %d, but the upgrade to %d is not finished", member.Major(t.View),
			plan.To).Next("set postgres_version: %d, and complete the upgrade with -e finish=true", plan.To).
			Next("or roll back with major-upgrade-undo.yml")
	case parseVariables(t).finish:
		t.Plan(0, "deletes the data of PostgreSQL %d, after which no rollback is possible", plan.From)
	default:
		t.Plan(0, "resumes the upgrade to PostgreSQL %d", plan.To)
	}
	return wouldChange(ctx, t)
}

// chooseRollbackReplica returns the replica that stays on the old version: the last one that is eligible for failover.
func (j *job) chooseRollbackReplica() string {
	if rest.Undelayed(j.View) < 3 || parseVariables(j.Target).finish {
		return ""
	}
	for _, p := range slices.Backward(j.Group("postgres")) {
		if published, _ := rest.PublishedBy(p); p.Name != j.plan.Leader && !published.NoFailover {
			return p.Name
		}
	}
	return ""
}

// problems lists what a rehearsal has found.
type problems []advice.Text

func (p *problems) add(format string, args ...any) { *p = append(*p, advice.Format(format, args...)) }

func (p *problems) addError(err error) {
	if err != nil && !slices.ContainsFunc(*p, advice.Say(err.Error()).Equal) {
		p.add("%v", err)
	}
}

func (j *job) rehearseMember(ctx context.Context) error {
	s, err := j.readSource(ctx)
	if err != nil {
		return err
	}
	var found problems
	j.checkCluster(s, &found)
	found.addError(j.checkToolVersions(ctx, &found))
	hasSpace, err := j.checkDisk(ctx, s, &found)
	found.addError(err)
	if j.isLeader() {
		found = append(found, j.findBlockers(s)...)
		j.announceUpgrade(s)
		j.warnOfFewerLocks(s)
		found.addError(j.warnOfBacklogs(ctx))
	}
	if j.Check {
		j.announcePlan()
		if err := wouldChange(ctx, j.Target); err != nil {
			return err
		}
		return j.refuseProblems(found)
	}
	found.addError(j.tryNewVersion(ctx, s, hasSpace, &found))
	if len(found) > 0 || !j.isLeader() {
		return j.refuseProblems(found)
	}
	j.upgrade.Run.rehearsed = s
	j.Measured(advice.Format("the rehearsal of PostgreSQL %d to %d passed, and predicts a write outage of %s", j.plan.From,
		j.plan.To, j.upgrade.Run.predicted), map[string]int64{"predicted_ms": j.upgrade.Run.predicted.Milliseconds()})
	return j.refuseLongOutage()
}

// refuseLongOutage holds the rehearsal's prediction against --max-outage. A rehearsal alone has no outage, so it warns.
func (j *job) refuseLongOutage() error {
	refusal := j.MaxOutage.RefuseExcess("the upgrade", j.upgrade.Run.predicted)
	if refusal == nil {
		return nil
	}
	if parseVariables(j.Target).rehearse {
		j.Warn("%v", refusal.What)
		return nil
	}
	j.EndRun()
	return refusal.Because("that is the rehearsal's prediction, and no client has been stopped")
}

// assumeOutage returns the outage for a dry run, which cannot rehearse. A fast machine needs less than usualOutage, so
// any limit but 0 is left to refuseLongOutage.
func assumeOutage(t *runner.Target) time.Duration {
	if t.MaxOutage.Max > 0 {
		return min(usualOutage, t.MaxOutage.Max)
	}
	return usualOutage
}

func wouldChange(ctx context.Context, t *runner.Target) error {
	return procedure.WouldDo(ctx, t, "the major version", modules.Verb("change").Of("the major version"))
}

func (j *job) refuseProblems(found problems) error {
	if len(found) == 0 {
		return nil
	}
	// The text omits the host name, so that the report merges identical problems of several hosts.
	return runner.Refusing("this member cannot be upgraded to PostgreSQL %d yet", j.plan.To).
		Because("the rehearsal found these problems, and clients were not affected").Advise(found...)
}

func (j *job) announcePlan() {
	switch {
	case parseVariables(j.Target).rehearse:
		j.Plan(0, "installs PostgreSQL %d, and rehearses the upgrade while clients still write", j.plan.To)
	case j.isLeader():
		j.Plan(assumeOutage(j.Target), "installs PostgreSQL %d, rehearses, stops all members, and runs pg_upgrade --link",
			j.plan.To)
		j.Plan(0, "the outage grows with the number of tables; the rehearsal (-e rehearse=true) predicts it, and "+
			"--max-outage applies to that prediction")
	case j.isRollbackReplica():
		j.Plan(0, "stays stopped on PostgreSQL %d as the rollback replica, until -e finish=true", j.plan.From)
	case rest.Delay(j.Host) > 0:
		j.Plan(0, "is reinitialized, because it is a delayed replica")
	default:
		j.Plan(0, "installs PostgreSQL %d, and links its files as the leader does", j.plan.To)
	}
}

// checkCluster runs on the leader, and finds cluster-wide problems: slots that would be lost, a stuck archiver, long
// transactions, and too few synchronous replicas.
func (j *job) checkCluster(s *source, found *problems) {
	if !j.isLeader() {
		return
	}
	u := j.upgrade
	j.checkSlots(s, found)
	if s.Unarchived > time.Minute.Seconds() {
		found.add("WAL has been waiting to be archived for %.0f s without progress, and the new version would not "+
			"archive it. To see why archiving fails, run `pgrun status`", s.Unarchived)
	}
	if s.Transaction > float64(u.LongestTransaction) {
		found.add("a transaction has been open for %.0f s, and would be terminated: wait for it, or raise "+
			"patroni.longest_transaction", s.Transaction)
	}
	if j.plan.Kept != "" && u.Strict > rest.Undelayed(j.View)-2 {
		found.add("commits wait for %d synchronous replicas (synchronous_mode_strict), so no replica can stay on the old "+
			"version: add -e finish=true to upgrade all at once, without a rollback replica", u.Strict)
	}
	if j.plan.Kept != "" && u.Strict == rest.Undelayed(j.View)-2 {
		j.Warn("while %s stays on the old version, the loss of one more replica stops all commits "+
			"(synchronous_mode_strict): -e finish=true upgrades without a rollback replica", j.plan.Kept)
	}
}

func (j *job) checkSlots(s *source, found *problems) {
	for _, live := range s.census.Slots {
		slot := live.Name
		lose := fmt.Sprintf("add -e '{patroni: {lose_slots: [%s]}}'", slot)
		switch {
		case slices.Contains(j.upgrade.LoseSlots, slot):
		case j.plan.From < 17 || !slices.Contains(j.upgrade.Slots, slot):
			found.add("the logical slot %s would lose its position: pg_upgrade keeps only permanent slots, and only from "+
				"PostgreSQL 17 on. Stop the writes that the slot's client consumes, let the client catch up, and %s", slot, lose)
		case !live.Active:
			found.add("no client reads the logical slot %s, but pg_upgrade keeps a slot only if its client has read "+
				"everything: start the client, or %s", slot, lose)
		}
	}
}

// checkToolVersions finds versions of Patroni and pgBackRest that do not support the new PostgreSQL.
func (j *job) checkToolVersions(ctx context.Context, found *problems) error {
	installed, err := apt.InstalledPackages(ctx, j)
	for _, oldest := range []struct {
		major         int
		name, version string
	}{
		{16, "patroni", "3.0.3"}, {17, "patroni", "4.0.0"}, {18, "patroni", "4.0.7"}, {19, "patroni", "4.1.5"},
		{16, "pgbackrest", "2.46"}, {17, "pgbackrest", "2.53.1"}, {18, "pgbackrest", "2.55"}, {19, "pgbackrest", "2.60"},
	} {
		pkg := installed[oldest.name]
		if oldest.major == j.plan.To && pkg.Installed() && versions.Older(versions.Upstream(pkg.Version), oldest.version) {
			found.add("%s is at version %s, but PostgreSQL %d needs %s: run rolling-upgrade.yml first, with "+
				"postgres_version: %d",
				oldest.name, pkg.Version, j.plan.To, oldest.version, j.plan.From)
		}
	}
	return err
}

// checkDisk reports whether the new data directory is usable and has enough space. Tables need no extra space, because
// they are hard-linked.
func (j *job) checkDisk(ctx context.Context, s *source, found *problems) (bool, error) {
	before := len(*found)
	for _, dir := range []string{j.new.Data, j.new.WAL} {
		if dir == "" {
			continue
		}
		if names, _ := j.ReadDir(ctx, dir); len(names) > 0 {
			found.add("%s is not empty: move it away", dir)
		}
	}
	parent := path.Dir(j.new.Data)
	if info, _ := modules.Lookup(ctx, j, parent); info == nil {
		parent = path.Dir(parent)
	}
	df := diskfree.Query{Columns: []diskfree.Column{diskfree.Free, diskfree.Mount}, Dirs: []string{j.old.Data, parent}}
	result, err := j.Query(ctx, modules.Command{Argv: df.Argv()})
	if err != nil {
		return false, err
	}
	disks, err := df.Parse(string(result.Stdout))
	if err != nil {
		return false, err
	}
	mount := disks[1].Mount
	if disks[0].Mount != mount {
		found.add("pg_upgrade --link needs %s and %s on the same file system: mount the disk at postgres.data_dir",
			j.old.Data, parent)
	}
	need := s.neededMiB()
	if mib := int(disks[1].Free >> 20); mib < need {
		found.add("%s has %d MiB free, but the new catalogs and their copies need %d MiB: free up space", mount, mib, need)
	}
	return len(*found) == before, nil
}

// tryNewVersion installs the new version, and checks that it accepts the settings and has the required files. The
// leader also tests the schema, if it has enough disk space.
func (j *job) tryNewVersion(ctx context.Context, s *source, hasSpace bool, found *problems) error {
	section := runner.Section[*postgres.Role](j.View)
	if err := section.Prepare(ctx, j.Target); err != nil {
		return err
	}
	found.addError(section.RefuseSettings(ctx, j.Target))
	found.addError(j.checkConfigFiles(ctx, found))
	missing, err := s.census.MissingFiles(ctx, j, j.plan.To)
	found.addError(err)
	*found = append(*found, lists.Map(missing, advice.Say)...)
	if !j.isLeader() || !hasSpace {
		return nil
	}
	return j.Ensure(ctx, modules.Always("pg_upgrade --check, and the schema in a scratch server", modules.Change{
		Summary: "tested", Deadline: gauge.Deadline, Label: modules.Verb("rehearse").
				Of("pg_upgrade on a copy of the schema"),
		Apply: func(ctx context.Context, h modules.Host) error { return j.tryScratch(ctx, h, s, found) },
	}))
}

// checkConfigFiles finds settings outside the inventory that the new version rejects.
func (j *job) checkConfigFiles(ctx context.Context, found *problems) error {
	for _, file := range []string{j.old.Data + "/postgresql.base.conf", j.old.Data + "/postgresql.auto.conf"} {
		if _, err := j.Lstat(ctx, file); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		argv := []string{j.new.Bin + "/postgres", "-C", "port", "-D", path.Dir(j.new.Data), "--config-file=" + file}
		_, err := j.Query(ctx, modules.Command{Argv: argv, User: pgusers.Superuser})
		exit, refused := errors.AsType[*modules.ExitError](err)
		if refused {
			found.add("remove from %s the settings that PostgreSQL %d rejects: %s", file, j.plan.To, extractErrors(exit.Stderr,
				"LOG:"))
		} else if err != nil {
			return err
		}
	}
	return nil
}
