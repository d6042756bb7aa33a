package attach

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/etcd/lostquorum"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/procedure/drill"
	"github.com/pgrun/pgrun/roles/internal/procedure/failover"
	"github.com/pgrun/pgrun/roles/internal/procedure/imports"
	"github.com/pgrun/pgrun/roles/internal/procedure/majorupgrade"
	"github.com/pgrun/pgrun/roles/internal/procedure/rebuildetcd"
	"github.com/pgrun/pgrun/roles/internal/procedure/region"
	"github.com/pgrun/pgrun/roles/internal/procedure/reinit"
	"github.com/pgrun/pgrun/roles/internal/procedure/removenode"
	"github.com/pgrun/pgrun/roles/internal/procedure/restore"
	"github.com/pgrun/pgrun/roles/internal/procedure/stopstart/shutdown"
	"github.com/pgrun/pgrun/roles/internal/seam"
	"github.com/pgrun/pgrun/roles/internal/state/clonestate"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
	"github.com/pgrun/pgrun/roles/internal/state/rebuildstate"
	"github.com/pgrun/pgrun/roles/internal/state/regionstate"
	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
	"github.com/pgrun/pgrun/roles/patroni"
	"github.com/pgrun/pgrun/runner"
)

// Patroni attaches the procedures that work on a cluster's members.
func Patroni(section runner.Role) runner.Role {
	r := &memberRole{Role: section.(*patroni.Role)}
	r.seam = patroni.Open(r.Role).(seam.MemberRole).Seam(seam.MemberHooks{
		RefuseUndecided: restore.RefuseAttachedClone, Verify: r.checkAdoption, Complete: restore.MigrateClone,
		AddStatus: imports.AddStatus,
	})
	return r
}

// memberRole holds what each procedure keeps on a host between the plays of a run.
type memberRole struct {
	*patroni.Role
	seam seam.Member

	drilled        drill.Result
	beforeFailover rest.Cluster
	upgrade        majorupgrade.Run
	change         region.Run
	imported       imports.Run
	rebuild        rebuildetcd.Run
}

var (
	_ runner.Evacuator      = (*memberRole)(nil)
	_ platform.SourceReader = (*memberRole)(nil)
)

// Apply shares its state with the actions of the run.
func (r *memberRole) Apply(ctx context.Context, t *runner.Target) error { return r.seam.Apply(ctx, t) }

// Evacuation switches over before the leader's host reboots.
func (r *memberRole) Evacuation() runner.Evacuation { return r.seam.Work.Evacuation() }

// Tunnels returns the ways to the source of clone.yml.
func (*memberRole) Tunnels(v *runner.View) []platform.Tunnel { return clonestate.Tunnels(v) }

// Procedures returns Patroni's multi-step operations: the region procedures, major upgrade, switchover and drill.
// Switchover and drill do not record their progress, because each of their steps leaves the cluster healthy.
func (*memberRole) Procedures() []runner.Procedure {
	return append(regionstate.Procedures(), []runner.Procedure{upgradestate.Procedure(), lostquorum.Procedure(),
		failover.Procedure(),
		rebuildstate.Procedure(), importstate.Procedure(), importstate.Switchover(), {
			Name: "switchover", Playbook: "switchover.yml", Scope: runner.OneCluster,
			Steps: []runner.Step{{Role: patroni.Name, Action: "switchover"}},
		}, {
			Name: "drill", Playbook: "drill.yml", Scope: runner.OneCluster | runner.AllHosts,
			Steps: []runner.Step{
				{Role: patroni.Name, Action: "open-drill"},
				{Role: patroni.Name, Action: "drill", Scope: platform.MayStrike},
			},
		}}...)
}

// Actions returns the actions of the service, and then those of the procedures.
func (r *memberRole) Actions() []runner.Action {
	work := r.seam.Work
	drills := drill.Drill{Member: work.Member, Watchdog: r.seam.Watchdog, Unused: work.Unused, Result: &r.drilled}
	upgrade := majorupgrade.Upgrade{
		Member: work.Member, Strict: work.StrictReplicas, LongestTransaction: r.LongestTransaction,
		Configure: r.seam.Configure, Slots: member.SortedNames(r.Slots), LoseSlots: work.LoseSlots, Run: &r.upgrade,
	}
	rebuild := rebuildetcd.Rebuild{Member: work.Member, Run: &r.rebuild}
	own := r.seam.Actions()
	for i, a := range own {
		if a.Name == runner.ActionStatus {
			own[i].Show = rebuild.WithStatus(a.Show)
		}
	}
	// The actions of clone.yml are not pgbackrest's, since a clone may have no backups.
	return slices.Concat(own, restore.CloneActions(), shutdown.Actions(work.Member),
		failover.Failover{Member: work.Member, Cluster: &r.beforeFailover, RefuseUnfit: r.seam.RefuseUnfit}.Actions(),
		[]runner.Action{reinit.Reinit{Member: work.Member, Join: r.seam.Join}.Action(), imports.SourceAction(work)},
		requirePrimary(drills.Actions()),
		removenode.Removal{Member: work.Member, Unused: work.Unused, Strict: work.StrictReplicas}.Actions(),
		rebuild.Actions(), requirePrimary(upgrade.Actions()), r.asRegion().Actions(),
		imports.Import{Work: work, OwnObjects: r.seam.OwnObjects, Run: &r.imported}.Actions())
}

func (r *memberRole) asRegion() region.Region {
	return region.Region{
		Follower: r.seam.Follower, LoseSlots: r.seam.Work.LoseSlots, Unused: r.seam.Work.Unused, Lead: r.seam.Lead,
		OwnObjects: r.seam.OwnObjects, LogicalSlots: r.seam.LogicalSlots, Run: &r.change,
	}
}

func (r *memberRole) checkAdoption(ctx context.Context, t *runner.Target) error {
	return r.asRegion().CheckAdoption(ctx, t)
}

// requirePrimary wraps the actions that write to the database, so that they refuse to run on a standby cluster. It also
// makes a major upgrade warn about its effect on a standby cluster.
func requirePrimary(actions []runner.Action) []runner.Action {
	for i, a := range actions {
		if slices.Contains([]string{"open-drill", upgradestate.Rehearse}, a.Name) {
			actions[i].Do = seam.InOrder(func(ctx context.Context, t *runner.Target) error {
				err := rest.RefuseStandby(ctx, t.Observer)
				if err == nil && a.Name == upgradestate.Rehearse {
					warnOfStandby(t)
				}
				return err
			}, a.Do)
		}
	}
	return actions
}

func warnOfStandby(t *runner.Target) {
	if standby := t.Partner().Name; standby != "" {
		t.Warn("a standby cluster cannot follow pg_upgrade. %s stays on the old version, serves pre-upgrade data, and "+
			"cannot take over without losing all later writes. To reinitialize it when the upgrade is finished, run "+
			"`pgrun region-rejoin.yml -e consent=%[1]s`", standby)
	}
}
