// Package slotgap remembers the logical slots whose clients may have missed changes. Patroni creates a missing slot at
// the end of the WAL, and PostgreSQL then has no trace of the gap. The record is in Patroni's dynamic configuration,
// which survives failovers and the loss of etcd.
package slotgap

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

const (
	ownKey  = "pgrun"
	gapsKey = "slot_gaps"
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
	cause := event + " at " + time.Now().UTC().Format("2006-01-02 15:04Z")
	for range 3 {
		kv, exists, err := etcd.Get(ctx, key)
		if err != nil {
			return err
		}
		if !exists { // a configuration with only this record would keep Patroni from writing its own
			return nil
		}
		marked, err := addGaps(kv.Value, slots, cause)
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

func addGaps(document json.RawMessage, slots []string, cause string) (json.RawMessage, error) {
	value, err := json.Marshal(cause)
	if err != nil {
		return nil, err
	}
	for _, slot := range slots {
		if document, err = setValue(document, value, ownKey, gapsKey, slot); err != nil {
			return nil, err
		}
	}
	return document, nil
}

func setValue(document, value json.RawMessage, path ...string) (json.RawMessage, error) {
	if len(path) == 0 {
		return value, nil
	}
	keys := map[string]json.RawMessage{}
	if len(document) > 0 && string(document) != "null" {
		if err := json.Unmarshal(document, &keys); err != nil {
			return nil, err
		}
	}
	below, err := setValue(keys[path[0]], value, path[1:]...)
	if err != nil {
		return nil, err
	}
	keys[path[0]] = below
	return json.Marshal(keys)
}
