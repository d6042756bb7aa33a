package dump

import (
	"slices"
	"strings"
)

// idSet has the IDs of entries.
type idSet map[string]bool

func (s idSet) has(id string) bool { return s[id] }

// Partition returns the entries that satisfy a condition, and the others.
func (all Entries) Partition(isChosen func(Entry) bool) (chosen, others Entries) {
	for _, e := range all {
		if isChosen(e) {
			chosen = append(chosen, e)
		} else {
			others = append(others, e)
		}
	}
	return chosen, others
}

// PartitionWithDependents is like Partition, and also chooses what depends on a chosen entry.
func (all Entries) PartitionWithDependents(isChosen func(Entry) bool) (chosen, others Entries) {
	ids := idSet{}
	return all.Partition(func(e Entry) bool {
		ids[e.ID] = isChosen(e) || slices.ContainsFunc(e.Needs, ids.has)
		return ids[e.ID]
	})
}

// CanBeDeferred reports whether the entry is an index, a constraint that each new row would be checked against, or a
// part of those. A foreign key is not deferred: replication does not check it, so creating it on an empty table saves
// its validation, and keeps any rows of the source that violate it.
func (e Entry) CanBeDeferred() bool {
	if e.Type == "COMMENT" {
		return strings.HasPrefix(e.Name, "INDEX ") || strings.HasPrefix(e.Name, "CONSTRAINT ")
	}
	return slices.Contains([]string{"INDEX", "CONSTRAINT", "CHECK CONSTRAINT", "INDEX ATTACH"}, e.Type) &&
		!strings.Contains(e.Definition, `" PRIMARY KEY (`)
}

// SplitAtRows returns what to restore before the rows, and what after them. identities are the OIDs of the indexes and
// constraints by which replication finds rows.
func (all Entries) SplitAtRows(identities []string) (before, after Entries) {
	identities = slices.Sorted(slices.Values(identities))
	early := idSet{}
	for _, e := range slices.Backward(all) {
		_, isIdentity := slices.BinarySearch(identities, e.OID)
		if early[e.ID] || isIdentity || !e.CanBeDeferred() {
			early[e.ID] = true
			for _, id := range e.Needs {
				early[id] = true
			}
		}
	}
	after, before = all.PartitionWithDependents(func(e Entry) bool {
		return !early[e.ID] && e.Type != "COMMENT" && e.Type != "INDEX ATTACH"
	})
	return before, after
}
