package patroni

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/endpoints"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/copyplan"
	"github.com/pgrun/pgrun/roles/internal/member/fence"
	"github.com/pgrun/pgrun/roles/internal/member/settings"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/patroni/drift"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/roles/internal/patroni/probe"
	"github.com/pgrun/pgrun/roles/internal/pooling"
	"github.com/pgrun/pgrun/roles/internal/postgres/objects"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/seam"
	"github.com/pgrun/pgrun/roles/internal/status/memberlogin"
	"github.com/pgrun/pgrun/roles/internal/status/startup"
	"github.com/pgrun/pgrun/roles/patroni/internal/hardening"
	"github.com/pgrun/pgrun/roles/patroni/internal/memberslot"
	"github.com/pgrun/pgrun/roles/patroni/internal/upkeep"
	"github.com/pgrun/pgrun/roles/patroni/internal/watch"
	"github.com/pgrun/pgrun/roles/pgbouncer"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

func (r *run) applyMember(ctx context.Context, t *runner.Target) error {
	packages, err := r.Installation(ctx, t.Observer)
	if err != nil {
		return err
	}
	if err := t.Ensure(ctx, packages); err != nil {
		return err
	}
	if err := seam.InOrder(refuseSuspendedServer, r.checkBeforeApply, r.warnOfIgnoredPriority)(ctx, t); err != nil {
		return err
	}
	if err := pki.Ensure(ctx, t, Name); err != nil {
		return err
	}
	if err := endpoints.KeepImport(ctx, t, nil); err != nil { // a new member must get through before it clones
		return err
	}
	loading, err := r.configurePatroni(ctx, t)
	if err != nil {
		return err
	}
	copying, err := r.joinCluster(ctx, t)
	if err != nil {
		return err
	}
	if err := seam.InOrder(r.applyIfLeader, memberslot.Renew)(ctx, t); err != nil {
		return cmp.Or(memberlogin.RefuseLockout(ctx, t.Observer, err), err)
	}
	if !copying {
		if err := r.correctDrift(ctx, t, loading, false); err != nil {
			return err
		}
	}
	return seam.InOrder(r.dropSlotCopies, upkeep.Ensure, r.ensureWatch, r.awaitSyncReplica)(ctx, t)
}

// configurePatroni writes Patroni's files and starts Patroni. The loading result reports whether Patroni has a new
// configuration to load.
func (r *run) configurePatroni(ctx context.Context, t *runner.Target) (loading bool, err error) {
	prepare := seam.InOrder(r.ensureLocales, r.watchdogSpec().Ensure, r.ensureStorage, r.prepareStandby)
	if err := prepare(ctx, t); err != nil {
		return false, err
	}
	loading, err = r.writeFiles(ctx, t)
	if err != nil {
		return loading, err
	}
	if err := fence.Ensure(ctx, t); err != nil {
		return loading, err
	}
	if err := r.newGuard(t.View).Ensure(ctx, t); err != nil {
		return loading, err
	}
	return loading, standbykit.AwaitCopy(ctx, t)
}

// rewriteConfig writes Patroni's files for the wanted version of PostgreSQL, while Patroni is stopped.
func (r *run) rewriteConfig(ctx context.Context, t *runner.Target) error {
	_, err := r.writeFiles(ctx, t)
	return err
}

func (r *run) writeFiles(ctx context.Context, t *runner.Target) (changed bool, err error) {
	r.identity = r.watchdogSpec().Identity(ctx, t)
	own, err := conf.Read(ctx, t)
	if err == nil { // otherwise the file is missing, or Patroni cannot read it either
		r.before = member.SortedNames(own.PostgreSQL.Parameters)
	}
	// A new member verifies server certificates from its first start. An existing member starts verifying later, once all
	// members have certificates.
	r.verifies = allHaveCerts(t.View) && (err != nil || own.Verifies())
	r.staysPlain = staysPlain(ctx, t.Observer)
	content, err := r.buildConfig(ctx, t)
	if err != nil {
		return false, err
	}
	change, err := conf.File(content).Check(ctx, t)
	if err != nil {
		return false, err
	}
	if err := seam.InOrder(ensureClientCA, hardening.Ensure)(ctx, t); err != nil {
		return false, err
	}
	wrappers := watch.EnsureWrappers(member.Paths(t.View).Bin, member.Major(t.View))
	if err := t.Ensure(ctx, append([]modules.Module{program.Install()}, wrappers...)...); err != nil {
		return false, err
	}
	return change != nil, t.Ensure(ctx,
		modules.File{Path: probe.File(t.Cluster), Absent: true, IsMarker: true},
		modules.Directory{Path: path.Dir(conf.Path), Attributes: modules.Root(0o755)},
		modules.Directory{Path: "/etc/systemd/system/patroni.service.d", Attributes: modules.Root(0o755)},
		conf.DropIn(member.Paths(t.View).Data, t.Facts.Container),
		conf.StopTimeout(),
		conf.ReloadOnRejoin(member.Paths(t.View).Data),
		startup.RepairPassfile(),
		r.newGuard(t.View).Track(conf.Step(content)),
		conf.FitMemory(ctx, t.Observer),
	)
}

// Bounded: see awaitSyncChoice.
func (r *run) awaitSyncReplica(ctx context.Context, t *runner.Target) error {
	return r.awaitSyncChoice(ctx, t, modules.Until{Deadline: t.Patience, Failed: t.EndOnCause(r.collectCauses)})
}

// hastenSyncReplica spares the closing diagnosis the leader's next HA loops, and leaves any fault to it.
//
// Bounded: one HA loop.
func (r *Role) hastenSyncReplica(ctx context.Context, t *runner.Target) error {
	return r.awaitSyncChoice(ctx, t, modules.Until{Deadline: r.resolveTiming().Loops(1), Optional: true})
}

// Bounded: it waits only for Patroni to choose among the replicas that already stream.
func (r *Role) awaitSyncChoice(ctx context.Context, t *runner.Target, wait modules.Until) error {
	if !r.isSynchronous(t.View) {
		return nil
	}
	var leader string
	look := func(ctx context.Context, reader modules.Reader) (string, error) {
		c, err := rest.Of(t.Host).Cluster(ctx, reader)
		if err != nil {
			return "", err
		}
		leader = c.Leader()
		return health.Unsynchronized(c, rest.TakeSnapshot(ctx, reader, t.Group("postgres"))), nil
	}
	wait.Name, wait.Met = "a replica is synchronous", look
	// The leader needs several HA loops to choose a synchronous replica.
	return t.Ensure(ctx, r.asMember().WakeWhileWaiting(t.View, func() string { return leader }, wait))
}

func (r *run) buildConfig(ctx context.Context, t *runner.Target) ([]byte, error) {
	machine, err := postgresSection(t.View).Machine(ctx, t.Observer, member.Paths(t.View).Data)
	if err != nil {
		return nil, err
	}
	decided, err := r.withOwnMode(ctx, t.Observer)
	if err != nil {
		return nil, err
	}
	limit, err := settings.MeasureTempLimit(ctx, t.Observer)
	if err != nil {
		return nil, err
	}
	var mark string
	machine.Memory, mark = conf.ChooseMemory(ctx, t.Observer, machine.Memory)
	text, err := r.withSection(decided).renderConfig(t.Observer, machine, limit)
	installed, _ := modules.ReadText(ctx, t, conf.Path) // a new member has no tag of the watch
	return []byte(pgcollation.SetTag(string(text)+mark, pgcollation.ReadTag(installed))), err
}

// Installation returns Patroni's packages. It fails if the host is configured as a different member.
func (r *Role) Installation(ctx context.Context, o *runner.Observer) (modules.Module, error) {
	return member.Packages(), r.refuseOtherMember(ctx, o)
}

// applyIfLeader applies the cluster-wide changes if this host is currently the leader.
func (r *run) applyIfLeader(ctx context.Context, t *runner.Target) error {
	var c rest.Cluster
	known, err := t.Known(ctx, "current leader", func(ctx context.Context) (err error) {
		if c, err = rest.Of(t.Host).Cluster(ctx, t); err == nil && c.Leader() == "" {
			err = modules.Hint(errors.New("there is no leader"), "a failover may be under way, so wait and run again")
		}
		return err
	})
	if err != nil || !known {
		return err
	}
	if c.Pause {
		t.Warn("Patroni is paused, so nothing is restarted, and a lost leader is not replaced. Settings that need no " +
			"restart are applied. To end the pause, run `pgrun resume.yml`")
	}
	if what := c.Scheduled(); what != "" {
		t.Warn("%s. While it is pending, pgrun performs no restart or switchover; %s", what,
			health.CancelAdvice(t.Cluster, "switchover"))
	}
	if leader := c.Leader(); leader != t.Host.Name {
		r.predictSettings(ctx, t, leader)
		why := leader + " is the leader and applies them"
		t.SkipQuietly(ctx, "cluster-wide settings", why)
		t.SkipQuietly(ctx, "roles and databases", why)
		if slices.Contains(t.LeftOut, leader) {
			t.Warn("the leader %s is not in this run (%s), so cluster-wide settings, roles and databases were left unchanged",
				leader, t.ExplainLeftOut(leader))
		}
		return nil
	}
	if !r.appliedAsLeader {
		copyplan.Announce(ctx, t, c, "", r.CopyMaxRateMB)
	}
	return r.applyClusterWide(ctx, t, c)
}

func (r *run) applyClusterWide(ctx context.Context, t *runner.Target, c rest.Cluster) error {
	r.appliedAsLeader = true
	wanted, err := r.wantedSettings(ctx, t.Observer)
	if err != nil {
		return err
	}
	if wanted.TempLimit, err = settings.MeasureTempLimit(ctx, t.Observer); err != nil {
		return err
	}
	if err := refuseUnknownSettings(ctx, t, postgresSection(t.View)); err != nil {
		return err
	}
	wanted.LeavesPrivate = !t.Check // until withdrawPrivateSettings
	if err := wanted.Share(ctx, t); err != nil {
		return err
	}
	if c.Standby() {
		t.SkipQuietly(ctx, "roles and databases", "a standby cluster replicates them from its source")
		return nil
	}
	return r.createObjects(ctx, t)
}

// ownRoles returns the database roles of Patroni, pgrun and the poolers.
func (r *Role) ownRoles(t *runner.Target) []objects.Role {
	password := member.ProbePassword(r.SuperuserPassword, t.View)
	t.Hide(password.Reveal())
	own := append(objects.Own(r.SuperuserPassword, r.ReplicationPassword, r.RewindPassword),
		objects.Role{Name: pgusers.Probe, Password: password, ConnectionLimit: probe.Connections})
	if pooling.LogsIn(t.View) {
		own = append(own, objects.Role{Name: pgbouncer.Name, Password: runner.Section[*pgbouncer.Role](t.View).Password})
	}
	return own
}

// createObjects creates roles, databases, extensions and slots, on the leader.
func (r *run) createObjects(ctx context.Context, t *runner.Target) error {
	pg := postgresSection(t.View)
	own := lists.Map(r.ownRoles(t), func(role objects.Role) postgres.DatabaseRole { return postgres.DatabaseRole(role) })
	if err := pg.Objects(ctx, t, member.Server(t.View), own, r.Unmanaged != "ignore", r.admission.isAdmitted); err != nil {
		return err
	}
	return r.applySlots(ctx, t)
}

// warnOfIgnoredPriority warns if failover_priority would have no effect on a failover.
func (r *Role) warnOfIgnoredPriority(ctx context.Context, t *runner.Target) error {
	if r.Tags.FailoverPriority == 0 {
		return nil
	}
	packages, err := apt.InstalledPackages(ctx, t)
	if err != nil {
		return err
	}
	decided, err := r.withOwnMode(ctx, t.Observer)
	if err != nil {
		return err
	}
	if why := priorityIgnored(versions.Upstream(packages["patroni"].Version), decided.SynchronousMode); why != "" {
		t.Warn("patroni.tags.failover_priority has no effect on a failover: %s", why)
	}
	return nil
}

// priorityIgnored returns why this Patroni version ignores failover_priority in this mode, or "" if it does not.
func priorityIgnored(version, mode string) string {
	switch {
	case versions.Older(version, "3.2"):
		return "Patroni " + version + " does not support it. Install 3.2 or later (see the apt_repo section)"
	case mode == synchronousQuorum:
		return "Patroni ignores it with synchronous_mode quorum (which is what \"auto\" means here). Set " +
			"\"synchronous_mode: on\", or \"nofailover: true\" for a host that must not become the leader"
	}
	return ""
}

func (r *run) correctDrift(ctx context.Context, t *runner.Target, loading, again bool) error {
	asked := drift.Asked{
		Server: member.Server(t.View), Rules: hbaLines(t.View),
		Tags: r.allTags(t.View), Unmanaged: r.Unmanaged, Before: r.before,
		Wake: func(wait modules.Until) modules.Module { return r.asMember().WakeSelfWhileWaiting(t.View, wait) },
	}
	loads := func() bool { return loading || wouldChangeSettings(ctx, t) }
	return asked.Converge(ctx, t, loads, again)
}

// verifyMember checks this member's running configuration again, after all members have been changed.
func (r *run) verifyMember(ctx context.Context, t *runner.Target) error {
	if t.Check {
		return nil // Apply already reported the differences
	}
	c, clusterErr := member.Cluster(ctx, t.Observer)
	if m, _ := c.Member(t.Host.Name); clusterErr == nil && m.Copies() && !m.HoldsLock() {
		t.Skip(ctx, drift.Step, "this host is still cloning, so PostgreSQL is not running yet")
		return nil
	}
	if err := r.reapplyIfLeader(ctx, t, c, clusterErr); err != nil {
		return err
	}
	if err := r.ensureServerLocales(ctx, t); err != nil { // the server may have only just started
		return err
	}
	if err := r.verifyWatchdog(ctx, t); err != nil {
		return err
	}
	if err := r.correctDrift(ctx, t, false, true); err != nil {
		return err
	}
	return seam.InOrder(r.hooks.Verify)(ctx, t)
}

// reapplyIfLeader applies any outstanding cluster-wide changes if this host is the leader. clusterErr is the error from
// fetching c.
func (r *run) reapplyIfLeader(ctx context.Context, t *runner.Target, c rest.Cluster, clusterErr error) error {
	// Changes can be outstanding for two reasons. If the leader changed during the run, the old and the new leader may
	// each have left them to the other. Or this host chose the synchronous mode before all members were running.
	if r.appliedAsLeader && !r.undecided {
		return nil
	}
	if clusterErr != nil || c.Leader() != t.Host.Name {
		return clusterErr
	}
	return r.applyIfLeader(ctx, t)
}

// verifyWatchdog checks that the leader's watchdog is active. It skips the check while Patroni is paused, since a
// paused Patroni does not use the watchdog.
func (r *Role) verifyWatchdog(ctx context.Context, t *runner.Target) error {
	c, err := rest.Of(t.Host).Cluster(ctx, t)
	if err != nil || c.Pause || c.Leader() != t.Host.Name || c.Standby() {
		return nil // other checks report cluster problems
	}
	return r.watchdogSpec().Verify(ctx, t, r.resolveTiming().Loops(2))
}

// runComplete implements the "complete" action, which creates the extensions and logical slots that had to wait for a
// restart.
func (r *run) runComplete(ctx context.Context, t *runner.Target) error {
	// Restarts can change the leader, so this may not be the host that postponed those objects.
	pg := postgresSection(t.View)
	extended := func(db postgres.Database) bool { return len(db.Extensions) > 0 }
	if t.Check || len(r.Slots)+len(pg.Extensions) == 0 && !slices.ContainsFunc(pg.Databases, extended) {
		return nil
	}
	n, err := rest.Of(t.Host).Node(ctx, t)
	if err != nil {
		return err
	}
	// If a restart is still pending, this only warns about the missing objects.
	if !n.TakesWrites() || !r.restarted && !n.PendingRestart {
		return nil
	}
	return r.createObjects(ctx, t)
}
