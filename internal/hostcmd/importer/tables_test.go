package importer

import (
	"testing"
)

func TestNoTableIsPublishedWithoutAnIdentity(t *testing.T) {
	key := []string{"id"}
	for name, c := range map[string]struct {
		table      table
		canCompare bool
		want       [4]transfer // without a choice, with full, with copy, with both
	}{
		"key":       {table{Key: key, Identity: "d"}, false, [4]transfer{replicated, replicated, replicated, replicated}},
		"no key":    {table{Identity: "d"}, true, [4]transfer{refused, replicated, unreplicated, replicated}},
		"nothing":   {table{Key: key, Identity: "n"}, true, [4]transfer{refused, replicated, unreplicated, replicated}},
		"full":      {table{Identity: "f"}, true, [4]transfer{replicated, replicated, replicated, replicated}},
		"full json": {table{Identity: "f"}, false, [4]transfer{refused, refused, unreplicated, unreplicated}},
		"unique": {table{Identity: "d", Index: uniqueIndex{IsUsable: true}}, false,
			[4]transfer{replicated, replicated, replicated, replicated}},
		"full, generated": {table{Key: key, Identity: "f", Columns: []string{"id", "g"}, Writable: key}, false,
			[4]transfer{replicated, replicated, replicated, replicated}},
		"the same on 18": {table{Key: key, Identity: "f", RejectsFull: true}, false,
			[4]transfer{refused, refused, unreplicated, unreplicated}},
		"unlogged": {table{Key: key, IsUnlogged: true}, false,
			[4]transfer{unreplicated, unreplicated, unreplicated, unreplicated}},
	} {
		for i, keyless := range []string{"", "full", "copy", "full,copy"} {
			if got := chooseTransfer(c.table, c.canCompare, keyless); got != c.want[i] {
				t.Errorf("%s with keyless=%s: got %d, want %d", name, keyless, got, c.want[i])
			}
		}
	}
}

func TestEmptyingATableSparesOtherRows(t *testing.T) {
	for want, emptied := range map[string]table{
		`TRUNCATE ONLY "s".t`:              {Name: "s.t"},
		`DELETE FROM ONLY "s".t WHERE own`: {Name: "s.t", Extension: "e", Condition: "WHERE own"},
		`SET LOCAL session_replication_role TO replica; DELETE FROM ONLY "s".t `: {Name: "s.t", HasTriggers: true},
	} {
		if got := emptied.formatEmpty(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
