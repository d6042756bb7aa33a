package backupstatus

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
)

func TestOnlyTheAdviceThatAppliesToAStrayTimeline(t *testing.T) {
	for state, want := range map[string]string{"running": "switchover", "start failed": "0000000A*"} {
		members := rest.Snapshot{Nodes: map[string]rest.Node{"db1": {State: "running"}, "db2": {State: state}}}
		got := adviseOnStrayTimeline("orders", "db1", members, 10).String()
		if !strings.Contains(got, want) || strings.Contains(got, "switchover") == strings.Contains(got, "move") {
			t.Errorf("%s: %s", state, got)
		}
	}
}
