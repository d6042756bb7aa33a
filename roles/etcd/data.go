package etcd

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/modules"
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

	data, recordPath string // for the operator
	move             mover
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
		evidence: founding.Gather(ctx, t.Get, t.Cluster,
			m.others()), data: m.data, recordPath: founding.RecordPath(t.Cluster),
		move: m.move,
	}
	if err := cmp.Or(h.otherCluster(), h.otherMember(), h.elsewhere(h.me, h.runs, h.id.member, h.move)); err != nil {
		return err
	}
	return m.refuseExtraMembers(listedBy(h.evidence), t.Given[naming.Departing])
}

// otherCluster compares the data's cluster with the host's record and with the other members.
func (h existing) otherCluster() error {
	mine := h.record
	if h.id.cluster != 0 {
		mine = api.Hex(h.id.cluster)
	}
	if h.record != "" && h.record != mine {
		return runner.Refusing("etcd: the data in %s is of etcd cluster %s, but %s was a member of cluster %s "+
			"by its own record", h.data, mine, h.me.Name, h.record).
			Because("another cluster's data, or a snapshot that was restored").
			Next("if it is the right data, remove %s there", h.recordPath).
			Next("if not, stop etcd and move the data away")
	}
	for _, m := range h.others {
		if other := h.evidence[m.Name].ClusterID; mine != "" && other != "" && other != mine {
			return runner.Refusing("etcd: %s has data of cluster %s and %s of cluster %s", h.me.Name, mine, m.Name, other).
				Because("there are two etcd clusters").Next("decide which one counts").
				Next("on the hosts of the other stop etcd and move its data and %s away", h.recordPath)
		}
	}
	return nil
}

// otherMember looks for the data's member in the lists of the others: the data does not change
// when the cluster removes it. A member that was removed can never come back, and one that runs
// at another address than the list says cannot be reached by the others.
func (h existing) otherMember() error {
	listed, quorum, asked := h.listed()
	switch {
	case listed != nil && listed.At(h.me.Peer):
		return nil
	case listed != nil:
		return h.moved(*listed, quorum)
	case quorum && h.id.member != 0:
		first := "move"
		if h.runs {
			first = "stop etcd on " + h.me.Name + ", move"
		}
		return runner.Refusing("etcd: the data in %s is of member %x, which the cluster removed, "+
			"so it cannot be used any more", h.data, h.id.member).
			Next("%s the data away, and run pgrun again, which adds %s again", first, h.me.Name).
			Next("or take %s out of the inventory's groups etcd and postgres", h.me.Name)
	case !asked && len(h.others) > 0 && h.PeerURL != "" && h.PeerURL != h.me.Peer.String():
		return runner.Refusing("etcd: %s has data as the member at %s, and the inventory says %s, "+
			"which no running member knows", h.me.Name, h.PeerURL, h.me.Peer).
			Next("start the others first").Next("or put the old address back")
	}
	return nil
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

func (h existing) moved(l api.Member, quorum bool) error {
	for _, m := range h.others {
		if l.At(m.Peer) {
			return runner.Refusing("etcd: the data in %s of %s is a copy of %s's", h.data, h.me.Name, m.Name).
				Because("two members must never run with the same").
				Next("stop etcd on %s, move the data away", h.me.Name).
				Next("run pgrun again, which adds %s as a member of its own", h.me.Name)
		}
	}
	moved := runner.Refusing("etcd: the cluster knows %s at %s, and the inventory says %s",
		h.me.Name, l.PeerURLs, h.me.Peer)
	if !quorum {
		return moved.Because("there is no quorum to change that").
			Next("put the old address back").Next("or start the members that are missing")
	}
	return h.move(moved, l.ID)
}

// identity has the IDs of the member and the cluster that some data belongs to,
// whatever the configuration says. They are 0 where the data does not tell.
type identity struct{ member, cluster uint64 }

// headBytes is enough of a write-ahead log for its first two records.
const headBytes = "256"

// identity reads the head of the newest file of the write-ahead log. Each file begins
// with the IDs of the member that wrote it.
func (m *member) identity(ctx context.Context, r modules.Reader) (identity, error) {
	files, err := r.ReadDir(ctx, m.walDir())
	if err != nil {
		return identity{}, err
	}
	newest := ""
	for _, name := range files {
		if strings.HasSuffix(name, ".wal") {
			newest = name
		}
	}
	if newest == "" {
		return identity{}, nil
	}
	head, err := r.Query(ctx,
		modules.Command{Argv: []string{"head", "-c", headBytes, m.walDir() + "/" + newest}, User: "etcd", Recall: true})
	if err != nil {
		return identity{}, err
	}
	return readIdentity(head.Stdout), nil
}

// readIdentity finds the record with the metadata (type 1), which follows the one with
// the checksum. A record is a frame of 8 bytes and then protobuf: the low 7 bytes of
// the frame are the length, the high one is the padding.
func readIdentity(head []byte) identity {
	const metadata = 1
	for len(head) >= 8 {
		frame := binary.LittleEndian.Uint64(head)
		length, padding := frame&(1<<56-1), uint64(0)
		if frame>>63 == 1 {
			padding = frame >> 56 & 7
		}
		head = head[8:]
		if length == 0 || length+padding > uint64(len(head)) {
			return identity{}
		}
		numbers, data := protobuf(head[:length])
		if numbers[1] == metadata {
			ids, _ := protobuf(data[3])
			return identity{member: ids[1], cluster: ids[2]}
		}
		head = head[length+padding:]
	}
	return identity{}
}

// protobuf returns the numbers and byte strings of a message by their fields. It stops
// at the first field of another type.
func protobuf(text []byte) (numbers map[uint64]uint64, data map[uint64][]byte) {
	const varint, bytes = 0, 2
	numbers, data = map[uint64]uint64{}, map[uint64][]byte{}
	for len(text) > 0 {
		tag, n := binary.Uvarint(text)
		if n <= 0 {
			break
		}
		text = text[n:]
		value, n := binary.Uvarint(text)
		if n <= 0 {
			break
		}
		text = text[n:]
		switch kind := tag & 7; {
		case kind == varint:
			numbers[tag>>3] = value
		case kind == bytes && value <= uint64(len(text)):
			data[tag>>3], text = text[:value], text[value:]
		default:
			return numbers, data
		}
	}
	return numbers, data
}
