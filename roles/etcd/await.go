package etcd

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/etcd/founding"
	"github.com/pgrun/pgrun/runner"
)

// await waits until the member has a quorum, and keeps a record of the cluster.
func (m *member) await(ctx context.Context, t *runner.Target) error {
	if err := t.Ensure(ctx, m.serving("etcd has a quorum", t.Patience)); err != nil {
		return err
	}
	if err := m.record(ctx, t); err != nil {
		return err
	}
	if err := m.removeTerminated(ctx, t); err != nil {
		return err
	}
	return m.refuseExtraMembersOnceKnown(ctx, t)
}

// withoutQuorum says why this member has no quorum and what the operator can do, or
// "" if it has one.
func (m *member) withoutQuorum(ctx context.Context, r modules.Reader) (string, error) {
	why := m.here(r.Get).Health(ctx)
	if why == nil {
		return "", nil
	}
	u, err := r.Unit(ctx, unit)
	if err != nil {
		return "", err
	}
	missing := []string{fmt.Sprintf("%s is %s (%s): %s", unit, u.ActiveState, u.SubState, why)}
	advice := "start etcd on those that do not answer: run pgrun on all of them; if a majority lost its data for good, restore a snapshot"
	all := founding.Gather(ctx, r.Get, m.view.Cluster, m.others())
	for _, name := range slices.Sorted(maps.Keys(all)) {
		e := all[name]
		if e.Condition == founding.Healthy {
			if runs(u) && m.isLearner(e.Listed) {
				return "", nil // the action replace promotes it once it has caught up
			}
			advice = fmt.Sprintf("see `journalctl -u etcd` on %s; if its data is an old copy (a disk restored from an image), stop etcd, move %s away and run pgrun again, which adds it again", m.me.Name, m.data)
		}
		missing = append(missing, name+" "+e.String())
	}
	if len(all) == 0 {
		advice = "see `journalctl -u etcd` on " + m.me.Name
	}
	return strings.Join(append(missing, advice), "; "), nil
}

func (m *member) isLearner(listed []api.Member) bool {
	return slices.ContainsFunc(listed, func(l api.Member) bool {
		return l.Learner && l.At(m.me.Peer)
	})
}

// record keeps a record of the cluster that this host is a member of, so that a host
// that loses its data is not taken for a new one.
func (m *member) record(ctx context.Context, t *runner.Target) error {
	var (
		record founding.Record
		s      api.Status
	)
	known, err := t.Known(ctx, "which etcd cluster this is", func(ctx context.Context) (err error) {
		s, err = m.here(t.Get).Status(ctx)
		record = founding.Record{ClusterID: api.Hex(s.ClusterID), Member: m.me.Name}
		return err
	})
	if err != nil || !known {
		return err
	}
	if err := m.refuseOtherRecord(ctx, t, record.ClusterID); err != nil {
		return err
	}
	if err := t.Ensure(ctx, record.File(t.Cluster)); err != nil || !s.Leads() {
		return err
	}
	return m.followAlone(ctx, t)
}

// followAlone tells etcd the new address of its only member.
func (m *member) followAlone(ctx context.Context, t *runner.Target) error {
	_, listed, err := m.here(t.Get).Members(ctx)
	if err != nil || len(listed) != 1 || m.inventoryHas(listed[0]) {
		return err
	}
	return t.Ensure(ctx, m.moveAlone(listed[0]))
}

// moveAlone registers the new address. The only member runs under it already, since
// no other member has to reach it.
func (m *member) moveAlone(l api.Member) modules.Module {
	return modules.Always("etcd's address of "+m.me.Name, modules.Change{Summary: fmt.Sprintf("%s, not %s", l.PeerURLs, m.me.Peer), Apply: func(ctx context.Context, h modules.Host) error {
		return m.here(h.Send).MemberUpdate(ctx, l.ID, m.me.Peer)
	}})
}

func (m *member) refuseOtherRecord(ctx context.Context, r modules.Reader, id string) error {
	record, err := founding.ReadRecord(ctx, r, m.view.Cluster)
	if err != nil || record.ClusterID == "" || record.ClusterID == id {
		return err
	}
	return runner.Refusing("etcd: %s was a member of cluster %s by its own record, and this is cluster %s",
		m.me.Name, record.ClusterID, id).
		Next("if this one counts, remove %s there", founding.RecordPath(m.view.Cluster)).
		Next("if not, stop etcd and move its data away")
}
