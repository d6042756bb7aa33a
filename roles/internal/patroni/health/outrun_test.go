package health

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
)

func TestNoSwitchoverToAMemberThatOthersCannotFollow(t *testing.T) {
	pending := func(setting, runs, wanted string, names ...string) scene {
		v := healthyScene()
		for _, name := range names {
			v = v.withNode(name, func(n *rest.Node) {
				n.PendingRestart = true
				n.Reason = map[string]any{setting: map[string]any{"old_value": runs, "new_value": wanted}}
			})
		}
		return v
	}
	raised := func(names ...string) scene { return pending("max_connections", "200", "1000", names...) }
	lowered := func(names ...string) scene { return pending("max_wal_senders", "20", "8", names...) }
	for _, c := range []struct {
		name, to, refused string
		v                 scene
	}{
		{"raised, none restarted", "db2", "", raised("db1", "db2", "db3")},
		{"raised, one restarted", "db2", "max_connections = 1000, but db3 runs with 200", raised("db1", "db3")},
		{"raised, one restarted, the best", "", "max_connections = 1000, but db3 runs with 200", raised("db1", "db3")},
		{"raised, the replicas restarted", "db2", "", raised("db1")},
		{"lowered, none restarted", "db2", "", lowered("db1", "db2", "db3")},
		{"lowered, the leader restarted", "db2", "max_wal_senders = 20, but db1 runs with 8", lowered("db2", "db3")},
		{"lowered, to one that restarted", "db2", "", lowered("db3")},
		{"another setting", "db2", "", pending("shared_buffers", "100", "200", "db1", "db3")},
	} {
		_, err := Successor{Named: c.to, Level: true}.Choose(c.v.Clusters["db1"], c.v.Snapshot)
		if (err != nil) != (c.refused != "") || err != nil && !strings.Contains(err.Error(), c.refused) {
			t.Errorf("%s: %v; want %q", c.name, err, c.refused)
		}
		if _, err := (Successor{}).Choose(c.v.Clusters["db1"], c.v.Snapshot); err != nil {
			t.Errorf("%s, in a restart or an upgrade: %v", c.name, err)
		}
	}
}
