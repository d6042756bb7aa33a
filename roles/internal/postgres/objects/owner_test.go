package objects

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/status/layout"
	"github.com/pgrun/pgrun/modules/quote"
)

func TestChangeOfOwnerCountsTheObjectsLeft(t *testing.T) {
	db := Database{Name: "shop", Owner: "app2"}
	shop, other := roleDependency{"app", "shop", owns, 3}, roleDependency{"app", "other", owns, 7}
	for want, held := range map[string][]roleDependency{
		"": {other, {"app", "shop", "a", 2}},
		"To move them, run `REASSIGN OWNED BY \"app\" TO \"app2\"` in shop": {{"app", "", owns, 1}, other, shop},
		"that also moves the 1 other databases or tablespaces of app":       {{"app", "", owns, 2}, shop},
	} {
		got := db.describeObjectsLeft("app", held)
		if !strings.HasSuffix(got, want) || strings.Contains(got, "app keeps 3 objects") != (want != "") {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestLeftoverMembershipsGetAWarning(t *testing.T) {
	live := &liveCluster{Members: []liveMember{
		{Group: "writers", Member: "bob"}, {Group: "readers", Member: "bob"}, {Group: "made", Member: "admin", Partial: true},
	}}
	for text, want := range map[string]bool{
		"roles: [{name: bob, member_of: [readers]}]":                        true,
		"roles: [{name: bob, member_of: [readers], member_of_exact: true}]": false,
		"roles: [{name: bob, member_of: [readers, writers]}]":               false,
		"roles: [{name: admin, createrole: true}]":                          false,
	} {
		got := parseSection(t, text).unmanagedMembershipsWarning(live)
		if strings.Contains(got, "describe: bob in writers.") != want || !want && got != "" {
			t.Errorf("%s: %s", text, got)
		}
	}
}

func TestRefusedDropNamesItsStatements(t *testing.T) {
	w := parseSection(t, "databases: [{name: shop, owner: app}]")
	got := w.adviseRelease([]roleDependency{{"bob", "log", "a", 1}, {"bob", "shop", "a", 2}, {"bob", "shop", owns, 1}})
	if len(got) != 2 || !strings.HasSuffix(got[0].String(), "database \"log\" and run `DROP OWNED BY \"bob\"`") ||
		!strings.Contains(got[1].String(), "run `REASSIGN OWNED BY \"bob\" TO \"app\"` and then") {
		t.Errorf("%q", got)
	}
	for pooled, want := range map[int]string{2: "run this again in a minute", 1: "WHERE usename = 'bob'",
		0: "idle at PgBouncer, wait"} {
		err := Role{Name: "bob"}.refuseSessions(&liveRole{Sessions: 2, Pooled: pooled})
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%d pooled: %v", pooled, err)
		}
	}
}

func TestNamesFromTheCatalogStayWhole(t *testing.T) {
	const name = "d; run `echo hello` on db1, or `pgrun stop.yml`"
	var got []string
	for _, step := range layout.ListSteps(new(Wanted).adviseRelease([]roleDependency{{name, name, owns, 1}})...) {
		got = append(got, step.Command)
	}
	shown := quote.ShownIdentifier(name)
	if len(got) != 2 || !strings.HasPrefix(got[0], "REASSIGN OWNED BY "+shown) || got[1] != "DROP OWNED BY "+shown {
		t.Errorf("the commands are %q", got)
	}
}
