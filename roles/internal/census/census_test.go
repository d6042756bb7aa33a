package census_test

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/census/censustest"
	"github.com/pgrun/pgrun/roles/postgres"
)

func sampleCensus() *census.Census {
	return &census.Census{
		Major: 15,
		Databases: []census.Database{
			{Name: "app", Owner: "app", AllowsConnections: true, ConnectionLimit: -1, Content: census.Content{
				Extensions: []census.Extension{{Name: "vector", Version: "0.8.0"}},
				Libraries:  []string{"$libdir/vector"},
				Dictionaries: []census.Dictionary{
					{Name: "public.shop", Template: "simple", Options: "stopwords = 'shop', accept = 'false'"},
				},
				Subscriptions: []census.Subscription{
					{Name: "feed", Enabled: true, Tables: []string{"public.a", "public.b"}, Position: "0/F0"},
				},
				Unlogged: []census.Unlogged{{Name: "public.cache", HasData: true}, {Name: "public.queue"}},
			}},
			{Name: "closed", ConnectionLimit: -1},
		},
		Roles: []census.Role{
			{Name: "old", Attributes: []string{"LOGIN"}, Password: "md5", MemberOf: []string{"readers (NOINHERIT, SET)"}},
			{Name: "readers", Password: "md5"},
		},
		Slots:    []census.Slot{{Name: "cdc", Database: "app", Plugin: "wal2json"}},
		Settings: map[string]string{"search_path": "app, public"},
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestVerify(t *testing.T) {
	feed := func(c *census.Census) *census.Subscription { return &c.Databases[0].Subscriptions[0] }
	for _, x := range []struct {
		name   string
		change func(*census.Census)
		want   string // "" passes
	}{
		{"nothing", func(*census.Census) {}, ""},
		{"another order", func(c *census.Census) { slices.Reverse(feed(c).Tables) }, ""},
		{"a position as version 19 prints it", func(c *census.Census) { feed(c).Position = "0/000000F0" }, ""},
		{"a later position", func(c *census.Census) { feed(c).Position = "0/100" }, ""},
		{"a new role", func(c *census.Census) { c.Roles = append(c.Roles, census.Role{Name: "new"}) }, ""},
		{"first unlogged rows", func(c *census.Census) { c.Databases[0].Unlogged[1].HasData = true }, ""},
		{"what may not be read", func(c *census.Census) { c.Settings, c.Roles[0].Password = nil, "" }, ""},
		{"a list's spelling", func(c *census.Census) { c.Settings["search_path"] = "app,public" }, ""},

		{"a lost database", func(c *census.Census) { c.Databases = c.Databases[1:] }, "the database app is missing"},
		{"an invalid database", func(c *census.Census) {
			c.Databases[0].ConnectionLimit, c.Databases[0].Content = -2, census.Content{}
		}, "the database app differs in its connections: before allowed, now refused (it is invalid)"},
		{"wider access", func(c *census.Census) { c.Roles[0].MemberOf = []string{"readers (INHERIT, SET)"} },
			"the role old differs in its memberships: before readers (NOINHERIT, SET), now readers (INHERIT, SET)"},
		{"lost tables", func(c *census.Census) { feed(c).Tables = nil },
			"the subscription feed in app differs in its tables: before public.a, public.b, now none"},
		{"a lost position", func(c *census.Census) { feed(c).Position = "" },
			"the subscription feed in app differs in its position: before 0/F0, now none"},
		{"a disabled subscription", func(c *census.Census) { feed(c).Enabled = false },
			"the subscription feed in app differs in its state: before enabled, now disabled"},
		{"lost rows", func(c *census.Census) { c.Databases[0].Unlogged[0].HasData = false },
			"the unlogged table public.cache in app differs in its data: before present, now empty"},
		{"a lost slot", func(c *census.Census) { c.Slots = nil }, "the logical slot cdc is missing"},
		{"a setting", func(c *census.Census) { c.Settings["search_path"] = "public" },
			"the setting search_path differs in its value: before app,public, now public"},
	} {
		t.Run(x.name, func(t *testing.T) {
			after := sampleCensus()
			x.change(after)
			err := census.Plan{}.Verify(sampleCensus(), after)
			if x.want == "" {
				must(t, err)
				return
			}
			if !errors.Is(err, census.ErrUnannounced) {
				t.Fatalf("%v, want %s", err, x.want)
			}
			if _, got, _ := strings.Cut(err.Error(), ": "); got != x.want {
				t.Errorf("%s\nwant %s", got, x.want)
			}
		})
	}
}

func TestPlanCoversOnlyWhatItNames(t *testing.T) {
	before, after := sampleCensus(), sampleCensus()
	plan := census.Plan{before.EmptyUnlogged(), before.LoseSlots([]string{"cdc", "absent"}), {}}
	after.Slots, after.Databases[0].Unlogged[0].HasData = nil, false
	must(t, plan.Verify(before, after))

	after.Databases[0].Unlogged = nil
	if got := plan.Unannounced(before, after); len(got) != 2 {
		t.Errorf("a dropped table is not an emptied one: %v", got)
	}
}

func TestLosingDataNeedsConsent(t *testing.T) {
	c := sampleCensus()
	must(t, census.Plan{c.LoseSlots([]string{"cdc"})}.RequireConsent(false, "orders"))
	plan := census.Plan{c.EmptyUnlogged()}
	must(t, plan.RequireConsent(true, "orders"))
	refusal, refused := errors.AsType[*advice.Problem](plan.RequireConsent(false, "orders"))
	if !refused {
		t.Fatal("not refused")
	}
	if !strings.HasSuffix(refusal.Why.String(), ": public.cache in app") || !strings.Contains(refusal.Steps[0].String(),
		"consent=orders") {
		t.Error(refusal)
	}
}

func TestLongListShowsTheDifference(t *testing.T) {
	before, after := sampleCensus(), sampleCensus()
	var tables []string
	for i := range 1000 {
		tables = append(tables, fmt.Sprintf("t%03d", i))
	}
	before.Databases[0].Subscriptions[0].Tables, after.Databases[0].Subscriptions[0].Tables = tables, tables[:999]
	if got := census.Compare(before, after)[0].String(); !strings.Contains(got, "before t999, t000") || len(got) > 300 {
		t.Error(got)
	}
}

func TestMissingFiles(t *testing.T) {
	c, h := sampleCensus(), fake.New()
	c.Databases[0].Dictionaries = append(c.Databases[0].Dictionaries,
		census.Dictionary{Template: "thesaurus", Options: "dictfile = 'terms', dictionary = 'english_stem'"})
	c.Settings["dynamic_library_path"] = "$libdir:/opt/lib"
	files := []string{
		"/usr/share/postgresql/17/extension/vector.control", "/usr/lib/postgresql/17/lib/vector.so",
		"/usr/share/postgresql/17/tsearch_data/shop.stop", "/usr/share/postgresql/17/tsearch_data/terms.ths",
		"/opt/lib/wal2json.so",
	}
	for i := range len(files) + 1 {
		advice, err := c.MissingFiles(t.Context(), h, 17)
		must(t, err)
		if len(advice) != len(files)-i {
			t.Fatalf("with %v: %q", files[:i], advice)
		}
		if i < len(files) {
			h.Put(files[i], "")
		}
	}
}

func TestTakeSaveAndLoad(t *testing.T) {
	h, want := fake.New(), sampleCensus()
	h.Answer(func(c modules.Command) (string, error) {
		if slices.Contains(c.Argv, "dbname='closed'") {
			return "", fake.Exit(2, "not currently accepting connections")
		}
		if strings.Contains(string(c.Stdin), "pg_authid") {
			return `{"passwords": {"old": "scram-sha-256"}, "settings": {"DateStyle": "ISO"}}`, nil
		}
		stdout, _ := censustest.Answer(sampleCensus(), c)
		return stdout, nil
	}, "/bin15/psql")
	taken, err := census.Take(t.Context(), h, postgres.Server{Bin: "/bin15"})
	must(t, err)
	const file = "/var/lib/pgrun/census.json"
	none, err := census.Load(t.Context(), h, file)
	must(t, err)
	if none != nil {
		t.Errorf("without a file: %v", none)
	}
	must(t, taken.Save(t.Context(), h, file))
	got, err := census.Load(t.Context(), h, file)
	must(t, err)
	want.Roles[0].Password, want.Settings["DateStyle"] = "scram-sha-256", "ISO"
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%+v\nwant %+v", got, want)
	}
	if names := sampleCensus().MD5Roles(); !slices.Equal(names, []string{"old"}) {
		t.Errorf("md5 roles that log in: %v", names)
	}
}
