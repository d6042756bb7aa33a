package dcsvalue

import (
	"encoding/json"
	"strings"
	"time"
)

// The path of the record that names, for each logical slot, the event after which its client may miss changes.
const (
	OwnKey  = "pgrun"
	GapsKey = "slot_gaps"
)

// StandbySlots is the parameter that holds the clients of logical slots back. The leader's watch manages it.
const StandbySlots = "synchronized_standby_slots"

// LongestName is the maximum length of an application_name or a slot name in PostgreSQL.
const LongestName = 63

// SlotOf returns the name that Patroni gives a member's replication slot.
func SlotOf(member string) string {
	name := strings.ReplaceAll(strings.ReplaceAll(strings.ToLower(member), "-", "_"), ".", "_")
	return name[:min(len(name), LongestName)]
}

// AddSlotGaps returns the dynamic configuration with a record of an event, such as "the restore", for each slot.
func AddSlotGaps(document json.RawMessage, slots []string, event string, at time.Time) (json.RawMessage, error) {
	value, err := json.Marshal(event + " at " + at.UTC().Format("2006-01-02 15:04Z"))
	if err != nil {
		return nil, err
	}
	for _, slot := range slots {
		if document, err = setValue(document, value, OwnKey, GapsKey, slot); err != nil {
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
