package reinit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/host/datadir"
	"github.com/pgrun/pgrun/internal/host/postmaster"
	"github.com/pgrun/pgrun/internal/host/procfs"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/journal"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/patroni/founding"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
	"github.com/pgrun/pgrun/runner"
)

// Prepare returns what would be deleted. It refuses unless the data is certain to be that of a stopped replica, and
// can be copied again.
func (w Replica) Prepare(ctx context.Context, r modules.Reader) (Plan, error) {
	paths := member.Paths(w.View)
	if err := w.refuseUnconfigured(ctx, r); err != nil {
		return Plan{}, err
	}
	if err := w.refuseProcedure(ctx, r); err != nil {
		return Plan{}, err
	}
	leader, system, err := w.findLeader(ctx, r)
	if err != nil {
		return Plan{}, err
	}
	if err := w.refuseRunningServer(ctx, r); err != nil {
		return Plan{}, err
	}
	p := Plan{Leader: leader, data: paths.Data}
	if p.HasControl, err = storage.HoldsData(ctx, r, paths.Data); err != nil {
		return Plan{}, err
	}
	if p.HasControl {
		p.control, err = controldata.Read(ctx, r, paths.Bin, paths.Data)
		switch {
		case p.control.IsDamaged:
		case err != nil:
			return Plan{}, err
		case p.control.System != system: // this may be its only copy
			return Plan{}, founding.RefuseOtherCluster(w.View, paths, p.control.System, system)
		}
	}
	if err := w.listFiles(ctx, r, &p); err != nil {
		return Plan{}, err
	}
	return p, nil
}

// refuseUnconfigured refuses unless Patroni would start as this member, on the directory that is deleted.
func (w Replica) refuseUnconfigured(ctx context.Context, r modules.Reader) error {
	own, err := member.Configured(ctx, r)
	if err != nil && !errors.Is(err, conf.ErrMalformed) {
		return err
	}
	unit, err := r.Unit(ctx, conf.Unit)
	if err != nil {
		return err
	}
	v, data := w.View, member.Paths(w.View).Data
	if unit.LoadState == "loaded" && own.Scope == v.Cluster && own.Name == v.Host.Name && own.PostgreSQL.DataDir == data {
		return nil
	}
	return runner.Refusing("Patroni on %s is not set up to run this member of %s", v.Host.Name, v.Cluster).
		Because("it would not copy the leader into %s (see %s and %s)", data, conf.Path, conf.Unit).
		Next("first run `pgrun site.yml`")
}

// refuseProcedure refuses during a restore, an upgrade and the like. They stop members on purpose, and may need their
// data to roll back.
func (w Replica) refuseProcedure(ctx context.Context, r modules.Reader) error {
	open, err := journal.Read(ctx, r, w.View)
	if err != nil {
		return fmt.Errorf("cannot read the procedure state in etcd: %w", err)
	}
	if importstate.IsOpen(open) { // it stops no member
		return nil
	}
	// An upgrade stays open until the operator finishes it, and then needs only the rollback replica's data.
	if open == nil || open.Procedure == upgradestate.Name && upgradestate.Procedure().Refusal(w.View, *open) == nil &&
		!slices.Contains(open.Parked, w.View.Host.Name) {
		return nil
	}
	return runner.Refusing("%s, and that has not finished", open.What).
		Because("it may have stopped %s, and may need its data", w.View.Host.Name).
		Next("finish it first; for the steps, see `pgrun status`")
}

// findLeader returns the leader's name and system identifier. etcd and the leader itself must agree on both.
func (w Replica) findLeader(ctx context.Context, r modules.Reader) (name, system string, err error) {
	v, etcd := w.View, api.Of(w.View, r.Get)
	lock, _, err := etcd.Get(ctx, []byte(w.Member.Prefix(v)+"leader"))
	if err != nil {
		return "", "", fmt.Errorf("cannot read the leader in etcd: %w", err)
	}
	id, _, err := etcd.Get(ctx, []byte(w.Member.Prefix(v)+"initialize"))
	if err != nil {
		return "", "", fmt.Errorf("cannot read the cluster's system identifier in etcd: %w", err)
	}
	name, system = string(lock.Value), string(id.Value)
	if name == v.Host.Name {
		return "", "", runner.Refusing("%s is the leader, so its data is not deleted", name).
			Next("wait until another member has taken over").Next("see `pgrun status`")
	}
	var leader rest.Node
	problem := "the cluster has no leader"
	for _, p := range v.Group("postgres") {
		if p.Name == name {
			leader, err = rest.Of(p).Node(ctx, r)
			problem = describeUnfit(name, leader, err, v.Cluster, system)
		}
	}
	switch {
	case problem != "":
		return "", "", runner.Refusing("%s", problem).Because("the data of %s may be the last copy", v.Host.Name).
			Next("repair the leader first").Next("see `pgrun status`")
	case leader.Pause:
		return "", "", runner.Refusing("Patroni is paused").Because("it would not copy the leader").
			Next("find out who paused it and why, then run `pgrun resume.yml`")
	}
	return name, system, nil
}

// describeUnfit returns why the member that etcd names as the leader is no source for a copy, or "".
func describeUnfit(name string, n rest.Node, err error, cluster, system string) string {
	switch {
	case err != nil:
		return fmt.Sprintf("the leader %s does not respond (%v)", name, err)
	case !n.HoldsLock() || !n.Up():
		return fmt.Sprintf("etcd names %s as the leader, but its PostgreSQL is %s (%s)", name, n.Role, n.State)
	case n.Patroni.Scope != cluster || system == "" || n.System != system:
		return fmt.Sprintf("the leader %s reports the cluster %q with the system identifier %q, but etcd has %s with %q",
			name, n.Patroni.Scope, n.System, cluster, system)
	}
	return ""
}

// refuseRunningServer refuses while PostgreSQL has a process on the data.
func (w Replica) refuseRunningServer(ctx context.Context, r modules.Reader) error {
	paths := member.Paths(w.View)
	pid, err := postmaster.FindProcess(ctx, r, paths.Data)
	if pid == 0 {
		return err
	}
	return runner.Refusing("PostgreSQL still runs on %s (pid %d), although its Patroni does not respond", paths.Data, pid).
		Because("its data is not deleted under a running server").
		Next("run `sudo systemctl stop patroni; sudo -u postgres %s/pg_ctl stop -D %s` on %s", paths.Bin, paths.Data,
			w.View.Host.Name).
		Next("then end any process that is left, and run this again")
}

// refuseLeftovers refuses while Patroni's stopped unit has a process. A pg_basebackup, for one, outlives a killed
// Patroni, and would go on writing.
func refuseLeftovers(ctx context.Context, r modules.Reader) error {
	pid, err := procfs.Find(ctx, r, func(pid int) (bool, error) {
		groups, err := procfs.ReadFile(ctx, r, pid, "cgroup")
		return strings.Contains(groups, "/"+conf.Unit+"\n"), err
	})
	if pid == 0 {
		return err
	}
	return runner.Refusing("Patroni is stopped, but has left the process %d", pid).Because("it may write to the data").
		Next("end each process that is listed by `systemctl status patroni`").Next("then run this again")
}

// refuseUnmounted refuses a directory whose disk is missing: its data is not lost, and the copy would fill another.
func refuseUnmounted(ctx context.Context, r modules.Reader, dir string) error {
	why, err := datadir.Unmounted(ctx, r, dir)
	if err != nil {
		return err
	}
	if why == "" {
		if why, err = datadir.UnmountedInFstab(ctx, r, dir); err != nil {
			return err
		}
	}
	if why != "" {
		return runner.Refusing("%s", why)
	}
	return nil
}
