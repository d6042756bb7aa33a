package etcd

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/etcd/founding"
	"github.com/pgrun/pgrun/roles/internal/removevars"
	"github.com/pgrun/pgrun/runner"
)

// dataCheck holds what is known about a host that has etcd data.
type dataCheck struct {
	me     founding.Member
	others []founding.Member
	id     identity // read from the data
	// record is the cluster ID in this host's membership record.
	record string
	// hostConfig is the configuration with which etcd runs, or last ran.
	hostConfig
	running  bool
	evidence map[string]founding.Evidence

	data, recordPath string // for messages
	adviseMove       moveAdvisor
}

// refuseWrongData fails if the data does not match the inventory. It runs before any file is written and before etcd is
// started.
func (m *member) refuseWrongData(ctx context.Context, o *runner.Observer) error {
	record, err := founding.ReadRecord(ctx, o, o.Cluster)
	if err != nil {
		return err
	}
	id, err := m.readWALIdentity(ctx, o)
	if err != nil {
		return fmt.Errorf("cannot identify the data in %s: %w", m.data, err)
	}
	known, err := readHostConfig(ctx, o)
	if err != nil {
		return err
	}
	u, err := o.Unit(ctx, unit)
	if err != nil {
		return err
	}
	h := dataCheck{
		me: m.me, others: m.otherMembers(), id: id, record: record.ClusterID, hostConfig: known, running: isRunning(u),
		evidence: founding.Gather(ctx, o.Get, o.Cluster,
			m.otherMembers()), data: m.data, recordPath: founding.RecordPath(o.Cluster),
		adviseMove: m.adviseMove,
	}
	if err := cmp.Or(h.checkClusterID(), h.checkMembership(), h.checkAddress(h.me, h.running, h.id.member,
		h.adviseMove)); err != nil {
		return err
	}
	return m.refuseExtraMembers(mergeMemberLists(h.evidence), removevars.Departing(o))
}

// checkClusterID compares the cluster ID in etcd's data with the ID recorded on this host and the IDs of the other
// members.
func (h dataCheck) checkClusterID() error {
	mine := h.record
	if h.id.cluster != 0 {
		mine = api.Hex(h.id.cluster)
	}
	if h.record != "" && h.record != mine {
		return runner.Refusing("%s has another etcd cluster's data, or a restored snapshot", h.me.Name).
			Because("the data in %s belongs to etcd cluster %s, but %s was a member of cluster %s "+
				"according to its membership record", h.data, mine, h.me.Name, h.record).
			Next("if it is the right data, remove %s there", h.recordPath).
			Next("if not, stop etcd and move the data away")
	}
	for _, m := range h.others {
		if other := h.evidence[m.Name].ClusterID; mine != "" && other != "" && other != mine {
			return runner.Refusing("there are two etcd clusters").
				Because("%s has data of cluster %s, but %s has data of cluster %s", h.me.Name, mine, m.Name, other).
				Next("decide which one to keep").
				Next("on the hosts of the other cluster, stop etcd and move its data and %s away", h.recordPath)
		}
	}
	return nil
}

// checkMembership checks that the other members still list this member, at the right address.
func (h dataCheck) checkMembership() error {
	// Only the other members know whether this member was removed; the local data does not show it. A removed member can
	// never rejoin, and a member at an unlisted address is unreachable.
	listed, quorum, responded := h.findOwnEntry()
	switch {
	case listed != nil && listed.At(h.me.Peer):
		return nil
	case listed != nil:
		return h.movedError(*listed, quorum)
	case quorum && h.id.member != 0:
		first := "move"
		if h.running {
			first = "stop etcd on " + h.me.Name + " and move"
		}
		return runner.Refusing("the etcd data of %s cannot be used any more", h.me.Name).
			Because("the data in %s belongs to member %x, which the cluster removed", h.data, h.id.member).
			Next("to %s the data away, run `sudo systemctl stop etcd && sudo %s` on %s",
				first, strings.Join(setAsideArgv(h.data, h.id.member), " "), h.me.Name).
			Next("then, to add %s again, run `pgrun site.yml`", h.me.Name).
			Next("or take %s out of the group etcd, and out of the inventory if it has left for good", h.me.Name)
	case !responded && len(h.others) > 0 && h.PeerURL != "" && !api.IsAt(h.PeerURL, h.me.Peer):
		return runner.Refusing("%s has data as the member at %s, but the inventory says %s", h.me.Name, h.PeerURL, h.me.Peer).
			Because("no running member knows the new address").
			Next("start the other members first").Next("or restore the old address")
	}
	return nil
}

// findOwnEntry looks up this member in the other members' lists, preferring members that have a quorum. It also reports
// whether any other member has a quorum, and whether any responded.
func (h dataCheck) findOwnEntry() (mine *api.Member, quorum, responded bool) {
	for _, condition := range []founding.Condition{founding.Healthy, founding.NoQuorum, founding.Forming} {
		for _, m := range h.others {
			e := h.evidence[m.Name]
			if e.Condition != condition {
				continue
			}
			quorum, responded = quorum || condition == founding.Healthy, true
			for _, l := range e.Listed {
				if l.ID == h.id.member || h.id.member == 0 && l.At(h.me.Peer) {
					return &l, quorum, responded
				}
			}
		}
	}
	return nil, quorum, responded
}

func (h dataCheck) movedError(l api.Member, quorum bool) error {
	for _, m := range h.others {
		if l.At(m.Peer) {
			return runner.Refusing("the data in %s of %s is a copy of %s's", h.data, h.me.Name, m.Name).
				Because("two members must never run with the same data").
				Next("stop etcd on %s, and move the data away", h.me.Name).
				Next("run pgrun again, which adds %s as a separate member", h.me.Name)
		}
	}
	moved := runner.Refusing("the etcd cluster knows %s at %s, but the inventory says %s",
		h.me.Name, l.PeerURLs, h.me.Peer)
	if !quorum {
		return moved.Because("there is no quorum to change that address").
			Next("restore the old address").Next("or start the members that are missing")
	}
	return h.adviseMove(moved, l.ID)
}

// identity holds the member and cluster IDs that are stored in etcd's data, whatever the configuration says. They are 0
// if the data does not contain them.
type identity struct{ member, cluster uint64 }

// headBytes covers the first two records of a WAL file.
const headBytes = "256"

// readWALIdentity reads the start of the newest WAL file. Each file begins with the IDs of the member that wrote it.
func (m *member) readWALIdentity(ctx context.Context, r modules.Reader) (identity, error) {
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
	return parseIdentity(head.Stdout), nil
}

// parseIdentity finds the metadata record (type 1), which follows the checksum record. A record is an 8-byte frame
// followed by a protobuf message. The frame's low 7 bytes are the length, and its high byte encodes the padding.
func parseIdentity(head []byte) identity {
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
		numbers, data := parseProtobuf(head[:length])
		if numbers[1] == metadata {
			ids, _ := parseProtobuf(data[3])
			return identity{member: ids[1], cluster: ids[2]}
		}
		head = head[length+padding:]
	}
	return identity{}
}

// parseProtobuf returns a message's varint and bytes fields by field number. It stops at the first field of another
// wire type.
func parseProtobuf(text []byte) (numbers map[uint64]uint64, data map[uint64][]byte) {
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
