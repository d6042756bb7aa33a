package settings

import (
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/member"
)

// keepMark marks pgrun's entries of ignore_slots for permanent slots. Patroni does not read it.
const keepMark = "pgrun_keep_lost"

func parseKept(entry any) (slot string) {
	if keys, _ := entry.(map[string]any); keys[keepMark] != nil {
		slot, _ = keys["name"].(string)
	}
	return slot
}

// isKeepingAll reports whether an entry is the one that matches every logical slot.
func isKeepingAll(entry any) bool {
	keys, _ := entry.(map[string]any)
	return keys[keepMark] != nil && keys["name"] == nil
}

// ListKeptSlots returns the slots that KeepLostSlots has told Patroni not to drop.
func ListKeptSlots(live Map) (slots []string) {
	entries, _ := live[ignoreKey].([]any)
	for _, entry := range entries {
		if slot := parseKept(entry); slot != "" {
			slots = append(slots, slot)
		}
	}
	return slots
}

// KeepLostSlots adds an entry of ignore_slots for each slot that s declares. Without it, Patroni 4.0.10 and 4.1.4
// replace a slot that has lost its WAL, and its client misses rows without an error. An entry goes in the same patch
// as its slot, since Patroni forgets a slot that it has ignored once.
//
// With wal_level logical, it also adds an entry for all logical slots, so that Patroni drops no undeclared one. The
// members' watches then drop those that are obsolete.
func (s Map) KeepLostSlots(live Map) Map {
	after := applyPatch(live, s)
	declared, _ := after[member.SlotsKey].(map[string]any)
	before, _ := live[ignoreKey].([]any)
	entries := slices.DeleteFunc(slices.Clone(before), func(entry any) bool {
		return parseKept(entry) != "" && declared[parseKept(entry)] == nil
	})
	isChanged := len(entries) < len(before)
	level, _ := rest.Parameters(after)["wal_level"].(string)
	if strings.EqualFold(level, member.Logical) && !slices.ContainsFunc(entries, isKeepingAll) {
		entries, isChanged = append(entries, map[string]any{"type": member.Logical, keepMark: true}), true
	}
	wanted, _ := s[member.SlotsKey].(Map)
	for _, slot := range member.SortedNames(wanted) {
		if wanted[slot] != nil && !slices.Contains(ListKeptSlots(live), slot) {
			entries, isChanged = append(entries, map[string]any{"name": slot, keepMark: true}), true
		}
	}
	if !isChanged {
		return s
	}
	s = maps.Clone(s)
	if s[ignoreKey] = entries; len(entries) == 0 {
		s[ignoreKey] = nil
	}
	return s
}

// withoutOwnEntries returns the live settings without what imports and KeepLostSlots have added.
func withoutOwnEntries(live Map) Map {
	live = applyPatch(live, FindImportSlots(live).Release(live))
	entries, _ := live[ignoreKey].([]any)
	isOwn := func(entry any) bool { return parseKept(entry) != "" || isKeepingAll(entry) }
	if len(slices.DeleteFunc(slices.Clone(entries), isOwn)) == 0 {
		return withoutKey(live, ignoreKey)
	}
	return live
}
