package pgbouncer_test

import (
	"fmt"
	"testing"

	"github.com/pgrun/pgrun/internal/consult"
	"github.com/pgrun/pgrun/modules"
)

func TestClientsAreCountedByDatabaseAndRole(t *testing.T) {
	c, h := inFront(t, password), newMachine("1.24.1-1")
	h.Say("database,user,cl_active,cl_waiting\nshop,app,2,1\nshop_ldap,bob,1,0\nold,app,0,0\npgbouncer,pgbouncer,1,0\n"+
		"name,database\nshop_ldap,shop\n", psql)
	wantFacts := func(want string) {
		t.Helper()
		action := c.Action(t, "lb1", "pgbouncer", consult.PooledClients)
		status, err := action.Show(t.Context(), c.Observer(t, "lb1", "pgbouncer", h))
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(status.Facts); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	wantFacts("[]") // it does not run
	if err := modules.MakeMissingDir(t.Context(), h, "/run/pgbouncer"); err != nil {
		t.Fatal(err)
	}
	wantFacts("[{database shop 4} {role app 3} {role bob 1}]")
}
