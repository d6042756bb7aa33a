package failover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/pg/dcsvalue"
	"github.com/pgrun/pgrun/modules/quote"
)

// slotSettings is what the dynamic configuration says about replication slots.
type slotSettings struct {
	Slots   map[string]*struct{ Type string }
	Ignored []struct {
		Name   string
		IsKept bool `json:"pgrun_keep_lost"`
	} `json:"ignore_slots"`
	PostgreSQL struct{ Parameters standbySlotsParameter }
	Own        struct {
		Parameters string            // the names of the inventory's parameters
		Gaps       map[string]string `json:"slot_gaps"`
		Held       *heldSlots        `json:"held_slots"`
	} `json:"pgrun"`
}

// listInventorySlots returns the logical slots of the inventory. Those of an import have no entry of their own in
// ignore_slots.
func (s slotSettings) listInventorySlots() (names []string) {
	for _, entry := range s.Ignored {
		if slot := s.Slots[entry.Name]; entry.IsKept && slot != nil && slot.Type == "logical" {
			names = append(names, entry.Name)
		}
	}
	return names
}

// isDroppingLeftToWatch reports whether Patroni has been told to drop no logical slot.
func (s slotSettings) isDroppingLeftToWatch() bool {
	for _, entry := range s.Ignored {
		if entry.IsKept && entry.Name == "" {
			return true
		}
	}
	return false
}

// logicalSlot is a row of pg_replication_slots.
type logicalSlot struct {
	Name       string `json:"slot_name"`
	IsActive   bool   `json:"active"`
	IsFailover bool   `json:"failover"` // from PostgreSQL 17 on
}

// slotServer is the state of this member's server.
type slotServer struct {
	Slots     []logicalSlot
	IsPrimary bool   `json:"primary"`
	Standbys  string // the value of synchronized_standby_slots
	Version   int
}

const readSlots = `SELECT pg_catalog.json_build_object('slots', (SELECT pg_catalog.json_agg(s ORDER BY slot_name)
    FROM pg_catalog.pg_replication_slots s WHERE confirmed_flush_lsn IS NOT NULL AND NOT temporary),
  'primary', NOT pg_catalog.pg_is_in_recovery(),
  'standbys', pg_catalog.current_setting('` + dcsvalue.StandbySlots + `', true),
  'version', pg_catalog.current_setting('server_version_num')::pg_catalog.int4)`

// slotsInterval is the longest time between two queries of the slots.
const slotsInterval = 30 * time.Second

// slotWatch looks after a member's logical slots. It runs beside the watch, so that a hanging server delays no vote.
type slotWatch struct {
	*member
	// settledOn describes the circumstances under which nothing was left to do, at the time settledAt.
	settledOn string
	settledAt time.Time
}

func (m *member) watchSlots(ctx context.Context, clusters <-chan *cluster) {
	w := slotWatch{member: m}
	var logged string
	for c := range clusters {
		if err := w.look(ctx, c); err != nil && err.Error() != logged && ctx.Err() == nil {
			logged = err.Error()
			m.logf("logical slots: %s", logged)
		}
	}
}

func (w *slotWatch) look(ctx context.Context, c *cluster) error {
	if !c.settings.isDroppingLeftToWatch() || c.settings.Pause.IsOn() || c.members[w.Name].State != "running" {
		return nil
	}
	directory, err := os.Stat(w.slotPath(""))
	if err != nil {
		return err
	}
	now := fmt.Sprint(directory.ModTime(), c.keys["config"].Revision, c.tenure(), c.Term, c.Sync, c.members[w.Name].Role,
		c.canPatroniCopyHeldSlots())
	if now == w.settledOn && time.Since(w.settledAt) < slotsInterval {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 3*requestTimeout)
	defer cancel()
	row, err := w.queryLocal(ctx, readSlots)
	if err != nil {
		return err
	}
	var server slotServer
	if err := json.Unmarshal([]byte(row[0]), &server); err != nil {
		return err
	}
	isSettled, err := w.dropObsolete(ctx, c, server)
	if err == nil && server.IsPrimary && c.holder == w.Name {
		var isHeld bool
		isHeld, err = w.holdBack(ctx, c, server)
		isSettled = isSettled && isHeld
	}
	if w.settledOn = ""; isSettled && err == nil {
		w.settledOn, w.settledAt = now, time.Now()
	}
	return err
}

func (m *member) slotPath(name string) string { return m.PostgreSQL.DataDir + "/pg_replslot/" + name }

// The marks are empty files in a slot's directory, so that they vanish with the slot.
const (
	markPermanent = "/pgrun_permanent"
	markPrimary   = "/pgrun_primary"
)

func (m *member) hasFile(slot, mark string) bool { return osfile.Exists(m.slotPath(slot) + mark) }

// judgeSlot marks a slot with its origin, and returns why it must be dropped, or "".
func (m *member) judgeSlot(c *cluster, name string, isPrimary bool) (reason string, _ error) {
	isPermanent := c.settings.Slots[name] != nil
	for mark, applies := range map[string]bool{markPermanent: isPermanent, markPrimary: isPrimary} {
		if applies && !m.hasFile(name, mark) {
			if err := os.WriteFile(m.slotPath(name)+mark, nil, 0o600); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return "", err
			}
		}
	}
	// A leader that restarts is in recovery too, and so is one whose successor has yet to be promoted.
	isReplaced := c.Term.Leader != "" && c.Term.Leader != m.Name && c.Term.Leader == c.holder ||
		len(c.settings.Standby) > 0
	switch {
	case isPermanent:
	case m.hasFile(name, markPermanent):
		return "it was removed from the permanent slots", nil
	case !isPrimary && isReplaced && m.hasFile(name, markPrimary):
		return "it is not permanent, and this member is no longer the primary", nil
	}
	return "", nil
}

// dropObsolete drops the slots that Patroni would rightly have dropped. One that is in use waits for a later look.
func (m *member) dropObsolete(ctx context.Context, c *cluster, server slotServer) (isDone bool, _ error) {
	isDone = true
	for _, slot := range server.Slots {
		switch reason, err := m.judgeSlot(c, slot.Name, server.IsPrimary); {
		case err != nil:
			return false, err
		case reason == "":
		case slot.IsActive:
			isDone = false
		default:
			// PostgreSQL allows only lower-case letters, digits and _ in the name.
			drop := "SELECT pg_catalog.pg_drop_replication_slot(" + quote.Literal(slot.Name) + ")"
			if _, err := m.queryLocal(ctx, drop); err != nil {
				return false, err
			}
			m.logf("dropped the slot %s: %s", slot.Name, reason)
		}
	}
	return isDone, nil
}

// listEndangered returns the slots of the inventory whose clients may miss changes once this member is promoted.
func (m *member) listEndangered(c *cluster, isHandedOver bool) []string {
	held := c.settings.Own.Held
	return slices.DeleteFunc(c.settings.listInventorySlots(), func(name string) bool {
		isHeld := held != nil && slices.Contains(strings.Split(held.Slots, ","), name) &&
			slices.Contains(strings.Split(held.Standbys, ","), dcsvalue.SlotOf(m.Name))
		return c.settings.Own.Gaps[name] != "" || m.hasFile(name, "/state") && (isHandedOver || isHeld)
	})
}

// recordSlotGaps runs before a promotion is recorded. Procedures and the promotion of a standby cluster record their
// own gaps.
func (p *proof) recordSlotGaps(ctx context.Context, c *cluster, isHandedOver bool) error {
	slots := p.listEndangered(c, isHandedOver)
	if len(slots) == 0 || c.LastLeader() == "" || c.LastLeader() == p.Name || c.members[p.Name].Role == "standby_leader" {
		return nil
	}
	if isInProcedure, err := p.isInProcedure(ctx); err != nil || isInProcedure {
		return err
	}
	config := c.keys["config"]
	marked, err := dcsvalue.AddSlotGaps(config.Value, slots, "the failover to "+p.Name, time.Now())
	if err != nil {
		return err
	}
	if _, isWritten, err := p.etcd.Swap(ctx, p.key("config"), config.Revision, marked); !isWritten {
		return errors.Join(errors.New("the gaps of the logical slots are not yet recorded in etcd"), err)
	}
	return nil
}

// canPatroniCopyHeldSlots reports whether all members run Patroni 4.0 or earlier. From 4.1 on, a replica drops its copy
// of a slot that has the property failover, and restarts to copy it again, for ever.
func (c *cluster) canPatroniCopyHeldSlots() bool {
	return !slices.ContainsFunc(slices.Collect(maps.Values(c.members)), func(key memberKey) bool {
		major, _, _ := strings.Cut(key.Version, ".")
		number, err := strconv.Atoi(major)
		return err != nil || number >= 4 && !strings.HasPrefix(key.Version, "4.0.")
	})
}
