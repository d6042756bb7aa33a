package failover

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/pg/dcsvalue"
	"github.com/pgrun/pgrun/internal/pg/pgclient"
)

// PostgreSQL sends a change to the client of a logical slot as soon as it is on the leader's disk. From version 17 on,
// a slot with the property failover first waits for the replicas in synchronized_standby_slots. The leader's watch
// sets that property, and keeps that list equal to the synchronous replicas.

// heldSlots records what is in effect on the leader. Both lists are separated by commas.
type heldSlots struct {
	Slots    string `json:"slots"`
	Standbys string `json:"standbys"`
}

type standbySlotsParameter struct {
	Standbys *string `json:"synchronized_standby_slots"`
}

// holdPatch is a patch of the dynamic configuration. Nil removes a key.
type holdPatch struct {
	PostgreSQL struct {
		Parameters standbySlotsParameter `json:"parameters"`
	} `json:"postgresql"`
	Own struct {
		Held *heldSlots `json:"held_slots"`
	} `json:"pgrun"`
}

// canHold reports whether the server accepts a list with slots that it lacks, as each replica does. Earlier minor
// releases then fail parallel queries.
func (s slotServer) canHold() bool {
	return s.Version >= 170007 && s.Version != 180000
}

// planHold returns the settings that are due, and the slots whose property failover is wrong.
func planHold(c *cluster, server slotServer) (patch holdPatch, wrong []logicalSlot) {
	declared := c.settings.listInventorySlots()
	isPossible := len(declared) > 0 && server.canHold() && c.canPatroniCopyHeldSlots()
	var held, standbys []string
	for _, slot := range server.Slots {
		switch {
		case !slices.Contains(declared, slot.Name):
		case slot.IsFailover != isPossible:
			wrong = append(wrong, slot)
		default:
			held = append(held, slot.Name)
		}
	}
	if !isPossible {
		return patch, wrong
	}
	for _, voter := range c.TrustedSync().Voters {
		standbys = append(standbys, dcsvalue.SlotOf(voter))
	}
	patch.PostgreSQL.Parameters.Standbys = new(strings.Join(slices.Sorted(slices.Values(standbys)), ","))
	patch.Own.Held = &heldSlots{Slots: strings.Join(held, ","), Standbys: server.Standbys}
	return patch, wrong
}

// holdBack runs on the primary. It leaves alone a synchronized_standby_slots that the inventory sets.
func (m *member) holdBack(ctx context.Context, c *cluster, server slotServer) (isDone bool, _ error) {
	s := c.settings
	if s.Own.Held == nil && len(s.listInventorySlots()) == 0 {
		return true, nil
	}
	patch, wrong := planHold(c, server)
	if slices.Contains(strings.Fields(s.Own.Parameters), dcsvalue.StandbySlots) {
		patch.PostgreSQL.Parameters = s.PostgreSQL.Parameters
	}
	var stored holdPatch
	stored.PostgreSQL.Parameters, stored.Own.Held = s.PostgreSQL.Parameters, s.Own.Held
	if s.Own.Held == nil && patch.Own.Held == nil {
		patch = stored // nothing of it is the watch's
	}
	if body := marshal(patch); string(body) != string(marshal(stored)) {
		return false, m.patchConfig(ctx, body)
	}
	for _, slot := range wrong {
		if err := m.setFailover(ctx, slot.Name, !slot.IsFailover); err != nil {
			return false, fmt.Errorf("cannot alter the slot %s: %w", slot.Name, err)
		}
	}
	wanted := patch.PostgreSQL.Parameters.Standbys
	return len(wrong) == 0 && (patch.Own.Held == nil || wanted == nil || *wanted == server.Standbys), nil
}

// setFailover disconnects the slot's client, since a slot that is in use cannot be altered.
func (m *member) setFailover(ctx context.Context, slot string, isOn bool) error {
	login, err := m.newLocalLogin()
	if err != nil {
		return err
	}
	login.IsReplication = true
	return login.Session(ctx, func(c *pgclient.Conn) error {
		if _, err := c.Query(ctx, `SELECT pg_catalog.pg_terminate_backend(active_pid) FROM pg_catalog.pg_replication_slots
WHERE slot_name OPERATOR(pg_catalog.=) '`+slot+`'`); err != nil {
			return err
		}
		if _, err := c.Query(ctx, fmt.Sprintf(`ALTER_REPLICATION_SLOT "%s" (FAILOVER %t)`, slot, isOn)); err != nil {
			return err
		}
		m.logf("set the property failover of the slot %s to %t", slot, isOn)
		return nil
	})
}
