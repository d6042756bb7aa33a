package objects

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func TestBarredDatabasesAreLeftAlone(t *testing.T) {
	w := parseSection(t, `
extensions: [citext]
roles: [{name: app, settings_in: {shop: {default_transaction_read_only: off}, postgres: {jit: off}}}]
databases:
- {name: shop, owner: app, settings: {}, grants: [{to: app, database: [connect]}]}
- {name: old, state: absent, drop_data: old}`)
	h := fake.New()
	h.Answer(func(c modules.Command) (string, error) {
		if !strings.Contains(string(c.Stdin), "morepromises") {
			return "true", nil
		}
		return `{"barred": ["old", "shop"], "roles": {"app": {"name": "app", "login": true, "limit": -1}},
			"databases": {"old": {}, "shop": {"owner": "other", "barred": true}}}`, nil
	}, "/bin/psql")
	c := roletest.Cluster{
		Registry: runner.Registry{{Name: cluster.Name, New: cluster.New}},
		Hosts:    []roletest.Host{{Name: "db1", Address: "10.0.0.1"}},
	}
	target, steps := c.Target(t, "db1", cluster.Name, h, true)
	if err := w.Ensure(t.Context(), target, Fixtures.Server, nil, true, nil); err != nil {
		t.Fatal(err)
	}
	changed := steps.Changed()
	if len(changed) != 1 || !strings.Contains(changed[0], "postgres") || len(steps.Warnings()) > 0 ||
		!strings.Contains(steps.String(), "database shop") {
		t.Errorf("%q\n%s", steps.Warnings(), steps)
	}
	if len(w.Roles[0].SettingsIn) != 2 {
		t.Error("the inventory's settings were changed")
	}
}
