package objects

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
)

func TestPooledClientsPreventADrop(t *testing.T) {
	drops := parseSection(t, `{roles: [{name: bob, state: absent}],
  databases: [{name: app}, {name: old, state: absent}, {name: gone, state: absent}]}`).listDrops(&liveCluster{
		Roles: map[string]*liveRole{"bob": {}}, Databases: map[string]*liveDatabase{"app": {}, "old": {}},
	})
	for want, pooler := range map[string]consult.Answer[map[string]int]{
		"":                           {Value: map[string]int{"database app": 1, "database gone": 1, "role old": 1}},
		"database old is in use":     {Value: map[string]int{"database old": 1}},
		"role bob is in use":         {Value: map[string]int{"role bob": 2}},
		"database old may be in use": {Unknown: "is unreachable"},
	} {
		err := refusePooledClients(drops, []consult.Answer[map[string]int]{{Host: "lb1"}, pooler})
		if runner.IsRefused(err) != (want != "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%+v: %v", pooler, err)
		}
	}
}
