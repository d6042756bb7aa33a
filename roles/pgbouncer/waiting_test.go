package pgbouncer_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func TestStatusOfWaitingClients(t *testing.T) {
	const full = "shop,app,35,9,35,30\nshop,report,0,2,0,12\n"
	for name, x := range map[string]struct {
		pools, disabled, want string
		noLeader, isHeld      bool
		hosts                 string
	}{
		"busy": {pools: "shop,app,35,9,35,1\n"},
		"full": {pools: full, hosts: "[lb1 db1]", want: "11 clients have waited up to 30 s. " +
			"Role \"app\" holds 35 connections: to end its sessions " +
			"that have been in a transaction for 5 s, " +
			"which rolls their open transactions back, run `sudo -u postgres psql -p 5432 -c \"SELECT " +
			"pg_catalog.pg_terminate_backend(pid) FROM pg_catalog.pg_stat_activity WHERE datname = 'shop' AND usename = " +
			"'app' AND xact_start < now() - interval '5 s'\"` on db1; or, "},
		"a name that a shell expands": {pools: "shop,$(id),35,9,35,30\n", hosts: "[lb1 db1]", want: ": find them with `"},
		"held by pgrun":               {pools: full, isHeld: true},
		"no leader":                   {pools: full, noLeader: true, hosts: "[lb1 db1", want: "gets no connection to"},
		"no server": {
			pools: "a,app,0,1,0,9\nb,app,0,1,0,9\n", hosts: "[lb1 db1]", want: "1 client has waited up to 9 s",
		},
		"nearly all clients": {pools: "shop,app,4900,0,3,0\n", hosts: "[]", want: "has 4900 of at most 5000 clients: "},
		"all clients":        {pools: "shop,app,5000,0,3,0\n", hosts: "[]", want: "so it rejects new ones"},
		"disabled":           {disabled: "1", hosts: "[]", want: `-c 'ENABLE "shop"'`},
	} {
		c, h := inFront(t, password+"\npool_mode: transaction"), newMachine("1.24.1-1")
		h.Offer(fake.Package{Name: "postgresql-client-17", Version: "17.6-1"})
		if steps, err := c.Apply(t, "lb1", "pgbouncer", h, false); err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		h.Say("database,user,cl_active,cl_waiting,sv_active,maxwait\n"+x.pools+"key,value\npaused,no\n"+
			"name,paused,disabled\nshop,0,"+x.disabled+"\n", "/usr/lib/postgresql/17/bin/psql")
		if !x.noLeader {
			h.Serve("GET", "*", 200, `{"state":"running","role":"primary"}`)
		}
		if x.isHeld {
			h.SetUnit(modules.Unit{Name: "pgrun-release-clients.timer", ActiveState: "active"})
		}
		status := c.Action(t, "lb1", "pgbouncer", "status")
		found := runner.AllFindings(status.Show(t.Context(), c.Observer(t, "lb1", "pgbouncer", h)))
		if len(found) != min(1, len(x.want)) {
			t.Errorf("%s: %+v", name, found)
		} else if x.want != "" && (!strings.Contains(found[0].String(), x.want) || found[0].Broken != (x.disabled != "") ||
			!strings.HasPrefix(fmt.Sprint(found[0].Hosts), x.hosts)) {
			t.Errorf("%s: %+v", name, found[0])
		}
	}
}

func TestOnlyTheApplicationsClientsCountAsItsLimit(t *testing.T) {
	for pools, want := range map[string]int{"100,0,3,0": 0, "5000,0,3,0": 1, "35,4965,35,9": 1, "0,5000,0,9": 0} {
		c, h := inFront(t, password), newMachine("1.24.1-1")
		h.Offer(fake.Package{Name: "postgresql-client-17", Version: "17.6-1"})
		if steps, err := c.Apply(t, "lb1", "pgbouncer", h, false); err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		h.Say("database,user,cl_active,cl_waiting,sv_active,maxwait\nshop,app,"+pools+"\n", psql)
		h.Serve("GET", "*", 200, `{"state":"running","role":"primary"}`)
		got, err := roletest.Answer(t, c, "pgbouncer", queries.Limits, c.Observer(t, "lb1", "pgbouncer", h))
		if len(got) != want || want > 0 && got[queries.PoolerLimit] == "" {
			t.Errorf("%s: %+v, %v", pools, got, err)
		}
	}
}
