package diskuse

import (
	"context"
	"encoding/binary"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/hostcmd/importer"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/psql"
)

// retention counts the segments in pg_wal by what needs them. One segment may have several reasons.
type retention struct {
	all        int
	unarchived int
	old        int // from before the last checkpoint, so that no recovery needs them
	ofSlot     int // the old ones that the slot needs
	slot       string
	isReplica  bool
}

// minCheckpointSpace is what a checkpoint may have to write. If it cannot, it stops the server.
const minCheckpointSpace = 32 << 20

func (s survey) explainWAL(ctx context.Context, u Usage) Usage {
	r := s.readRetention(ctx)
	checkpoint := psql.RunIn(s.Host, "", "CHECKPOINT")
	lower := func(settings string) advice.Text {
		return advice.Say("lower " + settings + " in postgres.parameters, set preflight.min_disk_mb: 0 while the disk " +
			"is full, and ").Run("site.yml")
	}
	var cure advice.Text
	switch third := r.all / 3; {
	case r.unarchived > third && r.unarchived >= r.ofSlot:
		u.What += ", which waits to be archived"
		cure = advice.Say("repair the archiving; for its errors, see ").Command("logs").
			Say("; once archiving has caught up, ").Add(checkpoint)
	case r.ofSlot > third:
		u.What += ", which the replication slot " + journald.Clean(r.slot) + " retains"
		cure = s.adviseOnSlot(r, checkpoint)
	case r.old > third:
		u.What += ", which wal_keep_size retains, or which the next checkpoint removes"
		cure = checkpoint.Say("; or, if it stays, ").Add(lower("wal_keep_size"))
	case r.all == 0:
		u.isSurplus, u.Cure = false, advice.Say(enlarge+", and remove nothing in pg_wal by hand")
		return u
	case r.isReplica:
		u.What, u.isSurplus = u.What+", which is not replayed yet, or which max_wal_size allows", false
		cure = advice.Say("let the replay catch up, or shorten its delay; or ").Add(lower("max_wal_size and min_wal_size"))
	default:
		u.What, u.isSurplus = u.What+", which max_wal_size allows", false
		cure = lower("max_wal_size and min_wal_size").Say("; the WAL shrinks as it is reused")
	}
	u.Cure = advice.Say("remove nothing in pg_wal by hand; ")
	if s.canCheckpoint(ctx) {
		u.Cure = u.Cure.Add(cure).Say(orEnlarge)
	} else {
		u.Cure = u.Cure.Say(enlarge + ", since only a running server with some free space removes WAL; then ").Add(cure)
	}
	return u
}

func (s survey) canCheckpoint(ctx context.Context) bool {
	port, _ := patronikit.ListensOn(ctx, s, s.member.Data)
	return port != "" && s.disk.Free >= minCheckpointSpace && !s.disk.HasNoInodes
}

func (s survey) adviseOnSlot(r retention, checkpoint advice.Text) advice.Text {
	client, cost := "the slot's client", "it then misses changes, and must be resynchronized"
	for p := range s.Each("postgres") {
		if strings.NewReplacer("-", "_", ".", "_").Replace(strings.ToLower(p.Name)) == r.slot {
			client, cost = "the replica "+p.Name, "it then needs the archive, or must be reinitialized"
		}
	}
	cure := advice.Say("let " + client + " catch up, then ").Add(checkpoint)
	if r.isReplica { // Patroni copies the leader's slots
		return cure
	}
	if strings.HasPrefix(r.slot, importer.Forward+"_") {
		return cure.Say("; or, in the new cluster, finish the import or roll it back")
	}
	drop := "SELECT pg_catalog.pg_drop_replication_slot(" + psql.Literal(r.slot) + ")" // it fails for a slot in use
	return cure.Say("; or, to give it up (" + cost + "), ").Add(psql.RunIn(s.Host, "", drop, "CHECKPOINT"))
}

// readRetention returns zero if the data directory cannot be read.
func (s survey) readRetention(ctx context.Context) (r retention) {
	data := s.member.Data
	control, _ := controldata.Read(ctx, s, s.member.Bin, data)
	if control.SegmentBytes <= 0 || control.IsDamaged {
		return r
	}
	signal, _ := s.Lstat(ctx, data+"/standby.signal")
	if r.isReplica = signal != nil; !r.isReplica {
		backlog, _ := pggauge.ReadArchiveBacklog(ctx, s, data)
		r.unarchived = backlog.Files
	}
	oldest, size := control.Redo, control.SegmentBytes
	for _, name := range s.listNames(ctx, data+"/pg_replslot") {
		state, _ := s.ReadFile(ctx, data+"/pg_replslot/"+name+"/state", 0)
		if restart := parseRestartLSN(state); restart != 0 && restart < oldest {
			r.slot, oldest = name, restart
		}
	}
	names, _ := s.ReadDir(ctx, pggauge.FindWALDir(ctx, s, data))
	for _, name := range names {
		if !wal.IsSegment(name) {
			continue
		}
		r.all++
		if number := wal.SegmentOf(name).Number(size); number < control.Redo.SegmentNumber(size) {
			if r.old++; number >= oldest.SegmentNumber(size) {
				r.ofSlot++
			}
		}
	}
	return r
}

// parseRestartLSN returns from where on a slot retains WAL, or 0. The file is PostgreSQL's ReplicationSlotOnDisk, which
// each checkpoint writes.
func parseRestartLSN(state []byte) wal.LSN {
	const magic, restartAt, invalidatedAt = 0x1051CA1, 96, 104
	order := binary.NativeEndian
	if len(state) < invalidatedAt+4 || order.Uint32(state) != magic || order.Uint32(state[invalidatedAt:]) != 0 {
		return 0
	}
	return wal.LSN(order.Uint64(state[restartAt:]))
}
