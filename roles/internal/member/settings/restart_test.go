package settings

import (
	"fmt"
	"testing"

	"github.com/pgrun/pgrun/internal/host/controldata"
)

func TestLoweredSettingsArrive(t *testing.T) {
	const before = "wal_level setting:                    replica\nmax_connections setting:              234\n" +
		"max_locks_per_xact setting:           128\n"
	const after = "wal_level setting:                    replica\nmax_connections setting:              200\n" +
		"max_locks_per_xact setting:           128\n"
	running := map[string]int{"max_connections": 234, "max_locks_per_transaction": 128}
	for text, want := range map[string]string{before: "max_connections is still 234 in pg_control", after: ""} {
		if got := stillHigher([]string{"max_connections"}, running, controldata.Parse(text).Settings); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if got := controldata.Parse(before).Settings["max_locks_per_transaction"]; got != 128 {
		t.Errorf("max_locks_per_xact is %d", got)
	}
}

func TestCompareSharedMemory(t *testing.T) {
	running := map[string]int{"max_connections": 200, "max_wal_senders": 10, "max_worker_processes": 16}
	live := func(values map[string]any) map[string]any {
		return map[string]any{"postgresql": map[string]any{"parameters": values}}
	}
	for _, c := range []struct {
		live          map[string]any
		lower, higher string
	}{
		{live(map[string]any{"max_connections": "200"}), "[]", "[]"},
		{live(map[string]any{"max_connections": 100}), "[max_connections]", "[]"},
		{live(map[string]any{"max_connections": "300", "max_wal_senders": 5}), "[max_wal_senders]", "[max_connections]"},
		{nil, "[]", "[]"},
	} {
		lower, higher := compareMemory(running, c.live)
		if fmt.Sprint(lower) != c.lower || fmt.Sprint(higher) != c.higher {
			t.Errorf("%v: lower %v, higher %v", c.live, lower, higher)
		}
	}
}
