package pgbouncer_test

import (
	"fmt"
	"testing"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner/roletest"
)

func TestClientsAreCountedByDatabaseAndRole(t *testing.T) {
	c, h := inFront(t, password), newMachine("1.24.1-1")
	h.Say("database,user,cl_active,cl_waiting\nshop,app,2,1\nshop_ldap,bob,1,0\nold,app,0,0\npgbouncer,pgbouncer,1,0\n"+
		"name,database\nshop_ldap,shop\n", psql)
	wantFacts := func(want string) {
		t.Helper()
		counts, err := roletest.Answer(t, c, "pgbouncer", queries.PooledClients, c.Observer(t, "lb1", "pgbouncer", h))
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(counts); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	wantFacts("map[]") // it does not run
	if err := modules.MakeMissingDir(t.Context(), h, "/run/pgbouncer"); err != nil {
		t.Fatal(err)
	}
	wantFacts("map[database shop:4 role app:3 role bob:1]")
}
