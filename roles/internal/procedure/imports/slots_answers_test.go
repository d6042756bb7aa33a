package imports

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
	"github.com/pgrun/pgrun/runner/roletest"
)

func TestOnlyTheSourcesLeaderMustKeepTheSlots(t *testing.T) {
	const dead, leader = `{"host":"a","unknown":"no route"},`, `{"host":"b","value":{"States":{"` + permanentSlotsStep +
		`":`
	c := roletest.Cluster{Name: "new", Registry: runner.Registry{{Name: "cluster", New: cluster.New}},
		Hosts: []roletest.Host{{Name: "db1", Address: "10.0.0.1"}}}
	for _, x := range []struct{ answers, want string }{
		{"", "0 <nil>"},
		{dead + leader + `"changed"}}}`, "1 <nil>"},
		{dead + leader + `"unchanged"}}}`, "0 <nil>"},
		{leader + `"changed"}},"unknown":"timed out"}`, "b: timed out"},
		{dead + `{"host":"b"}`, "a: no route; b is not the primary"},
		{dead + `{"host":"b","value":{"Refusal":{"what":[{"words":"paused"}]}}}`,
			"b, the source's leader, cannot update its slots: paused"},
	} {
		target, steps := c.Target(t, "db1", "cluster", fake.New(), false)
		target.Controller = func(context.Context, consult.Request) ([]byte, error) {
			return []byte("[" + x.answers + "]"), nil
		}
		err := keepSourceSlots(t.Context(), target, &importstate.Plan{Databases: []string{"shop"}})
		if got := fmt.Sprint(len(steps.Changed()), err); !strings.Contains(got, x.want) {
			t.Errorf("%s: %s", x.answers, got)
		}
	}
}
