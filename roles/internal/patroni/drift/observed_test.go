package drift

import (
	"slices"
	"testing"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/postgres/pgserver"
)

func TestLinesOfPgHbaThatCannotBeReadShowNoSecrets(t *testing.T) {
	x := memberState{Live: pgserver.Live{HBA: []pgserver.Wrong{
		{Line: 3, Error: `unable to parse RADIUS secrets list "s3cret"`}, {Line: 4, Error: `invalid connection type "hostx"`},
	}}}
	want := []string{"pg_hba.conf: unable to parse RADIUS secrets ***", `pg_hba.conf: invalid connection type "hostx"`}
	if got := x.listDifferences(); !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}

func TestASettingThatPgSettingsHidesIsComparedInTheFiles(t *testing.T) {
	for entry, differs := range map[pgserver.Entry]bool{
		{Name: "app.tenant", Text: "shop"}:                   false,
		{Name: "App.Tenant", Text: "shop"}:                   false,
		{Name: "app.tenant", Text: "stock"}:                  true,
		{Name: "app.other", Text: "shop"}:                    true,
		{Name: "app.tenant", Text: "shop", Error: "invalid"}: true,
	} {
		x := memberState{Live: pgserver.Live{Entries: []pgserver.Entry{entry}},
			wanted: map[string]string{"app.tenant": "shop"}}
		if got := x.listDifferences(); (len(got) > 0) != differs {
			t.Errorf("%+v: %q", entry, got)
		}
	}
}

func TestALeaderLacksTheSettingsOfStandbys(t *testing.T) {
	for role, differs := range map[string]bool{"primary": false, "replica": true} {
		x := memberState{
			node: rest.Node{Role: role, State: "running"}, wanted: map[string]string{"archive_cleanup_command": "/bin/true"},
			settings: map[string]pgserver.Setting{"archive_cleanup_command": {}},
		}
		if got := x.listDifferences(); (len(got) > 0) != differs {
			t.Errorf("%s: %q", role, got)
		}
	}
}

func TestWhatInitdbOfPostgreSQL18WritesIsNotUnmanaged(t *testing.T) {
	entry := pgserver.Entry{File: "/data/postgresql.base.conf", Name: "autovacuum_worker_slots", Text: "16"}
	x := memberState{Live: pgserver.Live{Entries: []pgserver.Entry{entry}}}
	x.Server.Data = "/data"
	if got := x.findUnmanaged(); len(got) > 0 {
		t.Error(got)
	}
}
