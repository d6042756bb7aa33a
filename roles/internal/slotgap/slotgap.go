// Package slotgap remembers the logical slots whose clients may have missed changes. Patroni creates a missing slot at
// the end of the WAL, and PostgreSQL then has no trace of the gap. The record is in Patroni's dynamic configuration,
// which survives failovers and the loss of etcd.
package slotgap

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/pg/dcsvalue"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const (
	ownKey  = dcsvalue.OwnKey
	gapsKey = dcsvalue.GapsKey
)

// Config is Patroni's dynamic configuration, or a patch of it.
type Config = map[string]any

// FindCause returns the event that has left a gap in a slot, or "".
func FindCause(live Config, slot string) string {
	own, _ := live[ownKey].(Config)
	gaps, _ := own[gapsKey].(Config)
	cause, _ := gaps[slot].(string)
	return cause
}

// AreClientsHeldBack reports whether the leader's watch has recorded that the slots' clients wait for a replica.
func AreClientsHeldBack(live Config) bool {
	own, _ := live[ownKey].(Config)
	held, _ := own["held_slots"].(Config)
	standbys, _ := held["standbys"].(string)
	return standbys != ""
}

// Forget returns the patch that removes a slot's record.
func Forget(slot string) Config { return Config{ownKey: Config{gapsKey: Config{slot: nil}}} }

// Note returns the patch that records an event for one slot.
func Note(slot, event string) Config { return Config{ownKey: Config{gapsKey: Config{slot: event}}} }

// Record notes an event, such as "the restore", for all logical slots of the inventory. Call it before clients can
// connect. It writes to etcd, below the cluster's prefix, since Patroni may be stopped.
func Record(ctx context.Context, h modules.Host, v *runner.View, prefix, event string) error {
	published, _ := rest.PublishedBy(v.Host)
	slots := strings.Fields(published.LogicalSlots)
	if len(slots) == 0 {
		return nil
	}
	etcd, key := api.Of(v, h.Send), []byte(prefix+"config")
	for range 3 {
		kv, exists, err := etcd.Get(ctx, key)
		if err != nil {
			return err
		}
		if !exists { // a configuration with only this record would keep Patroni from writing its own
			return nil
		}
		marked, err := dcsvalue.AddSlotGaps(kv.Value, slots, event, time.Now())
		if err != nil {
			return err
		}
		_, isWritten, err := etcd.Swap(ctx, key, kv.Revision, marked)
		if err != nil {
			return err
		}
		if isWritten {
			return nil
		}
	}
	return errors.New("somebody else keeps changing Patroni's settings in etcd")
}
