package settings

import (
	"maps"
	"slices"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/roles/internal/member"
)

const (
	ignoreKey = "ignore_slots"
	// importMark is the key by which an entry of ignore_slots names the slot of its import. Patroni does not read it.
	importMark = "pgrun_import"
)

// ImportSlots are the permanent slots of imports, with the database of each.
type ImportSlots map[string]string

// FindImportSlots returns the slots that Ignore has recorded in the dynamic configuration.
func FindImportSlots(live Map) ImportSlots {
	found := ImportSlots{}
	entries, _ := live[ignoreKey].([]any)
	for _, entry := range entries {
		if slot, database := parseIgnored(entry); slot != "" {
			found[slot] = database
		}
	}
	return found
}

func parseIgnored(entry any) (slot, database string) {
	keys, _ := entry.(map[string]any)
	slot, _ = keys[importMark].(string)
	database, _ = keys["database"].(string)
	return slot, database
}

func (s ImportSlots) define(slot string) Map {
	return Map{"type": member.Logical, "database": s[slot], "plugin": "pgoutput"}
}

// Ignore returns the patch that keeps Patroni from dropping unknown slots in these databases. PostgreSQL makes one for
// each table, and leaves it inactive while it copies the table. ignore_slots has no patterns for their names.
func (s ImportSlots) Ignore(live Map) Map {
	entries, _ := live[ignoreKey].([]any)
	known, patch := FindImportSlots(live), Map{}
	for _, slot := range member.SortedNames(s) {
		if known[slot] == "" {
			entries = append(slices.Clip(entries), s.define(slot).With(Map{importMark: slot}))
			patch[ignoreKey] = entries
		}
	}
	return patch
}

// Declare returns the patch that makes the slots permanent.
func (s ImportSlots) Declare(live Map) Map {
	slots := Map{}
	for slot := range s {
		slots[slot] = s.define(slot)
	}
	return makePatch(Map{member.SlotsKey: slots}, live)
}

// Release returns the patch that undoes Ignore and Declare. It must be one patch: Patroni forgets a slot that it has
// ignored once, and would leave it on the replicas.
func (s ImportSlots) Release(live Map) Map {
	declared, _ := live[member.SlotsKey].(map[string]any)
	entries, _ := live[ignoreKey].([]any)
	patch, removed := Map{}, Map{}
	others := slices.DeleteFunc(slices.Clone(entries), func(entry any) bool {
		slot, _ := parseIgnored(entry)
		if s[slot] != "" && declared[slot] != nil {
			removed[slot] = nil
		}
		return s[slot] != ""
	})
	if len(others) < len(entries) {
		if patch[ignoreKey] = others; len(others) == 0 {
			patch[ignoreKey] = nil
		}
	}
	if len(removed) > 0 {
		if patch[member.SlotsKey] = removed; len(removed) == len(declared) {
			patch[member.SlotsKey] = nil
		}
	}
	return patch
}

// HasTableSync reports whether PostgreSQL has made a slot to copy a table of these databases.
func (s ImportSlots) HasTableSync(slot member.LiveSlot) bool {
	return IsTableSync(slot.Name) && slices.Contains(slices.Collect(maps.Values(s)), slot.Database)
}

// IsTableSync reports whether a slot is one that a subscription makes while it copies a table.
func IsTableSync(slot string) bool { return tableSyncSlot.MatchString(slot) }

var tableSyncSlot = regexp.MustCompile(`^pg_\d+_sync_\d+_\d+$`)
