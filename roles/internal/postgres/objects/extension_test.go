package objects

import (
	"strconv"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

// A database's owner may create objects in its public schema. A superuser's script there could call the owner's
// functions.
func TestExtensionsAreMadeWhereOnlySuperusersCreate(t *testing.T) {
	plain := liveExtension{Known: true, Owner: "app", Schema: true, Open: true}
	with := func(change func(*liveExtension)) liveExtension {
		live := plain
		change(&live)
		return live
	}
	for _, c := range []struct {
		name   string
		schema string
		live   liveExtension
		want   string // "" is a refusal
	}{
		{"trusted", "", with(func(l *liveExtension) { l.Trusted = true }), "SET ROLE :\"owner\";\nCREATE EXTENSION IF NOT EXISTS :\"name\" SCHEMA"},
		{"trusted, in a new schema", "own", with(func(l *liveExtension) { l.Trusted, l.Schema = true, false }), "BEGIN;\nCREATE SCHEMA :\"schema\";\nGRANT USAGE ON SCHEMA :\"schema\" TO PUBLIC;\nSET LOCAL ROLE :\"owner\";\nCREATE EXTENSION"},
		{"the owner is a superuser", "", with(func(l *liveExtension) { l.Trusted, l.Super, l.Open = true, true, false }), "CREATE EXTENSION IF NOT EXISTS :\"name\" SCHEMA"},
		{"it can move", "", with(func(l *liveExtension) { l.Relocatable = true }), "BEGIN;\nCREATE SCHEMA :\"clean\";\nCREATE EXTENSION :\"name\" SCHEMA :\"clean\";"},
		{"it can move, and looks beside", "", with(func(l *liveExtension) { l.Relocatable, l.Requires = true, true }), ""},
		{"it cannot move", "", plain, ""},
		{"in a new schema", "extensions", with(func(l *liveExtension) { l.Schema, l.Open = false, false }), "BEGIN;\nCREATE SCHEMA :\"schema\";\nGRANT USAGE ON SCHEMA :\"schema\" TO PUBLIC;\nCREATE EXTENSION"},
		{"in a schema of postgres", "extensions", with(func(l *liveExtension) { l.Open = false }), "CREATE EXTENSION IF NOT EXISTS :\"name\" SCHEMA"},
		{"in a schema of the owner", "extensions", plain, ""},
		{"what it requires lies in the open", "extensions", with(func(l *liveExtension) { l.Open, l.Requires, l.Beside = false, true, "public" }), ""},
		{"its own schema is missing", "", with(func(l *liveExtension) { l.Fixed = "topology" }), "BEGIN;\nCREATE SCHEMA :\"fixed\";\nCREATE EXTENSION IF NOT EXISTS :\"name\" CASCADE;\nCOMMIT"},
		{"in its own schema", "", with(func(l *liveExtension) { l.Fixed, l.FixedThere = "pg_catalog", true }), "CREATE EXTENSION IF NOT EXISTS :\"name\" CASCADE"},
		{"its own schema is the owner's", "", with(func(l *liveExtension) { l.Fixed, l.FixedThere, l.FixedOpen = "cron", true, true }), ""},
		{"not installed", "", liveExtension{}, "CREATE EXTENSION"},
	} {
		got, err := Extension{Name: "x", Schema: c.schema}.createSQL("app", c.live)
		if runner.IsRefused(err) != (c.want == "") || !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %q, %v", c.name, got, err)
		}
	}
}

// The setting is changed before the restart, and CREATE EXTENSION would also run before it.
func TestAnExtensionWaitsForItsLibrary(t *testing.T) {
	r := parseSection(t, "parameters: {shared_preload_libraries: 'pg_stat_statements,pgaudit'}")
	for _, c := range []struct {
		name, preloaded string
		waits           bool
	}{{"pgaudit", "pg_stat_statements", true}, {"pgaudit", "pg_stat_statements, pgaudit", false}, {"pg_trgm", "pg_stat_statements", false}} {
		h := fake.New()
		h.Say(strconv.Quote(c.preloaded), "/bin/psql")
		if got, err := r.needsRestartFirst(t.Context(), h, Fixtures.Server, Extension{Name: c.name}); err != nil ||
			got != c.waits {
			t.Errorf("%+v: %t, %v", c, got, err)
		}
	}
}

func TestPostGISNeverRunsBesideOthersFunctions(t *testing.T) {
	for live, isRefused := range map[liveExtension]bool{
		{}: false, {Beside: "public"}: false, {Beside: "gis"}: true, {Fixed: "topology", FixedOpen: true}: true,
	} {
		live.Known, live.Schema, live.Open = true, true, true
		got, err := Extension{Name: "postgis_topology"}.createSQL("app", live)
		if runner.IsRefused(err) != isRefused || strings.Contains(got, swapSchemas+createInSchema) == isRefused {
			t.Errorf("%+v: %q, %v", live, got, err)
		}
	}
}
