package region_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/runner"
)

func TestClustersThatCannotReplicate(t *testing.T) {
	for want, arrange := range map[string]func(w *world){
		"":                        func(*world) {},
		"same name to PostgreSQL": func(w *world) { w.member("db5").name = "DB1" },
		"have the same address":   func(w *world) { w.member("db5").address = "10.0.0.1" },
		"max_connections=50":      func(w *world) { w.milan.sections["postgres"] = "parameters: {max_connections: 50}" },
		"17 in paris and 18 in milan": func(w *world) {
			w.milan.sections["cluster"] = strings.Replace(w.milan.sections["cluster"], "17", "18", 1)
		},
	} {
		w := newWorld(t)
		w.paris.sections["cluster"] = "{name: paris, postgres_version: 17, standby_of: milan}" // so it publishes its limits
		arrange(w)
		view, problems := w.newInventory(w.paris).View(t, "db1", "patroni")
		standbykit.Validate(view, func(*runner.View) bool { return true })
		if got := strings.Join(problems.Lines(), "\n"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("the problems are %q, want %q", got, want)
		}
	}
}

func TestVariables(t *testing.T) {
	for _, c := range []struct {
		isStretched               bool
		action, name, value, want string
	}{
		{false, "region-switchable", "to", "milan", ""},
		{false, "region-switchable", "to", "rome", `"rome" is neither milan nor paris`},
		{false, "region-switchable", "consent", "yes", `"yes" is neither`},
		{false, "region-lost", "to", "milan", ""},
		{true, "region-switchable", "to", "paris", "paris is not a standby cluster and does not have one"},
		{true, "region-lost", "to", "west", ""},
		{true, "region-lost", "to", "north", `no member at a site "north"`},
		{true, "region-lost", "consent", "west", "is not the name of the cluster"},
	} {
		w := newWorld(t)
		if c.isStretched {
			w.stretchParis()
		}
		inventory := w.newInventory(w.paris)
		view, _ := inventory.View(t, "db1", "patroni")
		got := "the action does not take it"
		for _, v := range inventory.Action(t, "db1", "patroni", c.action).Takes {
			if v.Name != c.name {
				continue
			}
			got = ""
			if err := v.Valid(view, c.value); err != nil {
				got = err.Error()
			}
		}
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
