package patronikit

import (
	"testing"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
)

func snapshotOf(leader string, db1, db2 rest.Node) rest.Snapshot {
	c := rest.Cluster{Pause: true}
	if leader != "" {
		c.Members = []rest.Member{{Name: leader, Role: "leader"}}
	}
	return rest.Snapshot{
		Nodes: map[string]rest.Node{"db1": db1, "db2": db2}, Clusters: map[string]rest.Cluster{"db1": c, "db2": c},
	}
}

func TestNoSecondPrimaryStarts(t *testing.T) {
	down, primary := rest.Node{State: "stopped"}, rest.Node{State: "running", Role: "primary"}
	for name, c := range map[string]struct {
		snapshot rest.Snapshot
		due      bool
	}{
		"no leader":               {snapshotOf("", down, down), true},
		"its own old key":         {snapshotOf("db1", down, down), true},
		"it runs":                 {snapshotOf("", primary, down), false},
		"another has the key":     {snapshotOf("db2", down, down), false},
		"a primary without a key": {snapshotOf("", down, primary), false},
		"no response":             {rest.Snapshot{}, false},
		"it is resumed":           {rest.Snapshot{Clusters: map[string]rest.Cluster{"db1": {}}}, false},
	} {
		if due, _ := isPrimaryStartDue(c.snapshot, "db1"); due != c.due {
			t.Errorf("%s: %t", name, due)
		}
	}
}
