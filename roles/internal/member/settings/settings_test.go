package settings

import (
	"encoding/json"
	"reflect"
	"testing"
)

func TestPatch(t *testing.T) {
	live := map[string]any{
		"ttl": json.Number("30"), "pause": false, "synchronous_mode": false,
		"slots": map[string]any{"cdc": map[string]any{}},
		"postgresql": map[string]any{"use_slots": true, "parameters": map[string]any{
			"max_connections": json.Number("200"), "wal_log_hints": "on", "jit": true, "work_mem": "4MB",
			"random_page_cost":         json.Number("1.1"),
			"shared_preload_libraries": "pg_stat_statements,auto_explain",
		}},
	}
	for _, c := range []struct {
		name   string
		wanted Map
		want   Map
	}{
		{"same in meaning", Map{"ttl": 30, "synchronous_mode": false, "postgresql": Map{"use_slots": true, "parameters": Map{
			"max_connections": "200", "wal_log_hints": true, "jit": "on", "random_page_cost": "1.1",
			"shared_preload_libraries": "pg_stat_statements, auto_explain"}}}, Map{}},
		{"one differs", Map{"ttl": 20, "loop_wait": 5}, Map{"ttl": 20, "loop_wait": 5}},
		{"a parameter", Map{"postgresql": Map{"parameters": Map{"work_mem": "8MB"}}},
			Map{"postgresql": Map{"parameters": Map{"work_mem": "8MB"}}}},
		{"taken away", Map{"postgresql": Map{"parameters": Map{"work_mem": nil, "absent": nil}}},
			Map{"postgresql": Map{"parameters": Map{"work_mem": nil}}}},
		{"mode", Map{"synchronous_mode": "quorum"}, Map{"synchronous_mode": "quorum"}},
	} {
		got := makePatch(c.wanted, live)
		if !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
		after := applyPatch(live, got)
		if left := makePatch(c.wanted, after); len(left) != 0 {
			t.Errorf("%s: still differs after the patch: %v", c.name, left)
		}
		if _, kept := after["slots"]; !kept {
			t.Errorf("%s: the patch takes away what is not ours", c.name)
		}
	}
	if _, is := live["loop_wait"]; is {
		t.Error("patched changed what it was given")
	}
}

func TestPatchOfNothing(t *testing.T) {
	wanted := Map{"postgresql": Map{"parameters": Map{"jit": "off"}}}
	if got := makePatch(wanted, nil); !reflect.DeepEqual(got, wanted) {
		t.Errorf("got %v", got)
	}
}
