package etcd

import (
	"context"
	"fmt"

	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/etcd/founding"
	"github.com/pgrun/pgrun/roles/naming"
	"github.com/pgrun/pgrun/runner"
)

// existing is what is known about a host that has data.
type existing struct {
	me     founding.Member
	others []founding.Member
	id     identity // of the data
	// record is the ID of the cluster that this host was a member of, by its own
	// record.
	record string
	// configured is the file from which etcd runs, or ran last.
	configured
	runs     bool
	evidence map[string]founding.Evidence

	data, recordPath string                 // for the operator
	move             func(id uint64) string // the steps to another address
}

// refuseWrongData refuses to go on where the data is not what the inventory says it
// is. At that moment no file is written yet, and etcd is not started.
func (m *member) refuseWrongData(ctx context.Context, t *runner.Target) error {
	record, err := founding.ReadRecord(ctx, t, t.Cluster)
	if err != nil {
		return err
	}
	id, err := m.identity(ctx, t)
	if err != nil {
		return fmt.Errorf("whose data is in %s: %w", m.data, err)
	}
	known, err := readConfigured(ctx, t)
	if err != nil {
		return err
	}
	u, err := t.Unit(ctx, unit)
	if err != nil {
		return err
	}
	h := existing{
		me: m.me, others: m.others(), id: id, record: record.ClusterID, configured: known, runs: runs(u),
		evidence: founding.Gather(ctx, t.Get, t.Cluster, m.others()), data: m.data, recordPath: founding.RecordPath(t.Cluster),
		move: m.move,
	}
	if why := h.problem(); why != "" {
		return runner.Refuse("etcd: %s", why)
	}
	return m.refuseExtraMembers(listedBy(h.evidence), t.Given[naming.Departing])
}

// problem says why etcd must not run with the data here, "" if it may. The data
// alone cannot tell, since it does not change when the cluster removes its member.
func (h existing) problem() string {
	if why := h.otherCluster(); why != "" {
		return why
	}
	if why := h.otherMember(); why != "" {
		return why
	}
	return h.elsewhere(h.me, h.runs, h.move(h.id.member))
}

func (h existing) otherCluster() string {
	mine := h.record
	if h.id.cluster != 0 {
		mine = api.Hex(h.id.cluster)
	}
	if h.record != "" && h.record != mine {
		return fmt.Sprintf("the data in %s is of etcd cluster %s, but %s was a member of cluster %s by its own record: another cluster's data, or a snapshot that was restored. If it is the right data, remove %s there; if not, stop etcd and move the data away",
			h.data, mine, h.me.Name, h.record, h.recordPath)
	}
	for _, m := range h.others {
		if other := h.evidence[m.Name].ClusterID; mine != "" && other != "" && other != mine {
			return fmt.Sprintf("%s has data of cluster %s and %s of cluster %s: there are two etcd clusters; decide which one counts, and on the hosts of the other stop etcd and move its data and %s away",
				h.me.Name, mine, m.Name, other, h.recordPath)
		}
	}
	return ""
}

// otherMember looks for the data's member in the lists of the others. A member that
// was removed can never come back, and one that runs at another address than the list
// says cannot be reached by the others.
func (h existing) otherMember() string {
	listed, quorum, asked := h.listed()
	switch {
	case listed != nil && listed.At(h.me.Peer):
		return ""
	case listed != nil:
		return h.moved(*listed, quorum)
	case quorum && h.id.member != 0:
		first := "Move"
		if h.runs {
			first = "Stop etcd on " + h.me.Name + ", move"
		}
		return fmt.Sprintf("the data in %s is of member %x, which the cluster removed, so it cannot be used any more. %s the data away, and run pgrun again, which adds %s again; or take %s out of the inventory's groups etcd and postgres",
			h.data, h.id.member, first, h.me.Name, h.me.Name)
	case !asked && len(h.others) > 0 && h.PeerURL != "" && h.PeerURL != h.me.Peer.String():
		return fmt.Sprintf("%s has data as the member at %s, and the inventory says %s, which no running member knows. Start the others first, or put the old address back",
			h.me.Name, h.PeerURL, h.me.Peer)
	}
	return ""
}

// listed returns this member as the others list it, whether one of the others has a
// quorum, and whether any of them answered. Lists of members with a quorum go first.
func (h existing) listed() (mine *api.Member, quorum, asked bool) {
	for _, condition := range []founding.Condition{founding.Healthy, founding.NoQuorum, founding.Forming} {
		for _, m := range h.others {
			e := h.evidence[m.Name]
			if e.Condition != condition {
				continue
			}
			quorum, asked = quorum || condition == founding.Healthy, true
			for _, l := range e.Listed {
				if l.ID == h.id.member || h.id.member == 0 && l.At(h.me.Peer) {
					return &l, quorum, asked
				}
			}
		}
	}
	return nil, quorum, asked
}

func (h existing) moved(l api.Member, quorum bool) string {
	for _, m := range h.others {
		if l.At(m.Peer) {
			return fmt.Sprintf("the data in %s of %s is a copy of %s's, and two members must never run with the same: stop etcd on %s, move the data away, and run pgrun again, which adds %s as a member of its own",
				h.data, h.me.Name, m.Name, h.me.Name, h.me.Name)
		}
	}
	why := fmt.Sprintf("the cluster knows %s at %s, and the inventory says %s. ", h.me.Name, l.PeerURLs, h.me.Peer)
	if !quorum {
		return why + "There is no quorum to change that: put the old address back, or start the members that are missing"
	}
	return why + h.move(l.ID)
}
