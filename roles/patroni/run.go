package patroni

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/logs/history"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/status/audit"
	"github.com/pgrun/pgrun/internal/status/details"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/roles/internal/endpoints"
	"github.com/pgrun/pgrun/roles/internal/member/maintenance"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/roles/internal/seam"
	"github.com/pgrun/pgrun/roles/internal/status/memberlogin"
	"github.com/pgrun/pgrun/roles/internal/status/sessions"
	"github.com/pgrun/pgrun/roles/internal/status/startup"
	"github.com/pgrun/pgrun/roles/patroni/internal/memberslot"
	"github.com/pgrun/pgrun/roles/patroni/internal/sortorder"
	"github.com/pgrun/pgrun/runner"
)

// run is the role in one run on a host: the section, and what Apply and the actions leave for later steps.
type run struct {
	*Role
	hooks seam.MemberHooks

	identity        string   // identity of the watchdog that Patroni may use; "" for none
	verifies        bool     // this member verifies its upstream server's certificate
	staysPlain      bool     // a move to TLS has not come to this member yet
	adopting        bool     // the cluster follows a server that pgrun does not manage
	appliedAsLeader bool     // this host applied the cluster-wide changes in this run
	restarted       bool     // this run has restarted PostgreSQL here
	isRebooting     bool     // this run has rebooted a host, and may go on to the next
	undecided       bool     // a member was unreachable when synchronous_mode: auto was resolved
	before          []string // lower-case names of this member's local settings at the start of the run
	admission       admission
}

// Apply makes the host a running member. It never restarts Patroni or PostgreSQL.
// Only the leader changes cluster-wide settings and objects.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	return (&run{Role: r}).applyMember(ctx, t)
}

// Open returns the section as pgrun's procedures use it. Only the registry has a use for that.
func Open(r *Role) runner.Role { return opened{r} }

type opened struct{ *Role }

// Seam begins a run, and returns the role's actions with what pgrun's procedures use.
func (o opened) Seam(hooks seam.MemberHooks) seam.Member {
	r := o.Role
	own := &run{Role: r, hooks: hooks}
	return seam.Member{
		Apply: own.applyMember, Actions: own.listActions, Work: own.maintenanceWork(), Follower: own.asFollower(),
		Watchdog: r.watchdogSpec(), LogicalSlots: r.logicalSlots(), Lead: own.applyIfLeader,
		OwnObjects: r.createOwnObjects, Configure: own.rewriteConfig, RefuseUnfit: refuseUnfit,
		Join: seam.Join{
			EnsureLocales: r.ensureLocales, ListLocations: r.leaderLocationsNow, EnsureLocations: ensureLocations,
			Await: own.awaitReinit,
		},
	}
}

// withSection returns a copy of the run with another section, such as one whose synchronous mode is resolved.
func (r *run) withSection(section *Role) *run {
	other := *r
	other.Role = section
	return &other
}

// listActions returns the actions of the service itself. "check", "status", "ready", "healthy" and "verify"
// only inspect or prepare. "admit" opens a new cluster to applications, "complete" creates the objects that had to wait
// for a restart, and "reload" loads new certificates.
func (r *run) listActions() []runner.Action {
	work := r.maintenanceWork()
	return append([]runner.Action{
		{Name: "check", Unanimous: true, Do: r.runChecks},
		{Name: "locales", Unanimous: true, Do: seam.InOrder(r.ensureServerLocales, sortorder.Record)},
		{Name: "status", Show: r.collectStatus},
		startup.Action(),
		{Name: details.Action, Show: collectDetails},
		{Name: observed.StatementsAction, Show: sessions.ShowStatements},
		history.NewAction(r.showHistory),
		{Name: audit.Action, Show: r.auditMember},
		{Name: "ready", Do: seam.InOrder(refuseOtherMajor, work.Ready)},
		{Name: "healthy", Do: work.AwaitHealthy},
		{Name: "rotatable", Do: work.CheckRotatable},
		platform.Objecting(queries.Fitness, refuseUnfit),
		runner.Answering(queries.Limits, showLimits),
		runner.Answering(queries.Holders, sessions.ShowHolders),
		runner.Answering(queries.Lockouts, memberlogin.ShowLockouts),
		{Name: "recovered", Do: func(ctx context.Context, t *runner.Target) error {
			r.isRebooting = true
			return t.Ensure(ctx, work.WakeSelfWhileWaiting(t.View, work.Whole(t)))
		}},
		{Name: "verify", Do: seam.InOrder(r.enableVerification, r.verifyMember, r.withdrawPrivateSettings,
			sessions.ForgetPasswords, r.awaitOtherSite, standbykit.WarnOfSilence)},
		{Name: "admit", Wanted: hasArchive, Unanimous: true, Do: r.runAdmit},
		{Name: runner.ActionComplete, Do: seam.InOrder(r.runComplete, wakeArchiver, sortorder.Record, r.hooks.Complete)},
		{Name: "slots", Do: seam.InOrder(memberslot.Renew, r.announceReinit)},
		r.enableTLSAction(work),
		{Name: "reload", Do: r.runReload}, endpoints.ImportAction("postgres", nil),
	}, work.Actions()...)
}

func (r *run) maintenanceWork() maintenance.Work {
	lose := slices.Clone(r.LoseSlots)
	for name, slot := range r.Slots {
		if slot.State == slotAbsent {
			lose = append(lose, name)
		}
	}
	return maintenance.Work{
		Member: r.asMember(), LongestTransaction: r.LongestTransaction, LoseSlots: lose, Delayed: r.isDelayed(),
		Settings: r.wantedSettings, Restarted: &r.restarted, IsRebooting: &r.isRebooting,
	}
}
