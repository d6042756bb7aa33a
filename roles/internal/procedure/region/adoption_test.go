package region

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/runner"
)

const withReindex = "standby_reindex: true"

func needsFiles(c *census.Census) {
	c.Databases[0].Extensions = []census.Extension{{Name: "timescaledb"}}
	c.Databases[0].Libraries = []string{"$libdir/timescaledb-2.14.2"}
	c.Databases[0].Dictionaries = []census.Dictionary{{Name: "words", Options: "stopwords = 'shop'"}}
}

func TestSourceIsCheckedBeforeTheCopy(t *testing.T) {
	for name, c := range map[string]struct {
		arrange func(*adopter)
		want    []string
	}{
		"fit":             {func(*adopter) {}, nil},
		"no login":        {func(a *adopter) { a.denied = "postgres" }, []string{"CREATE ROLE replicator", "10.0.0.1/32"}},
		"one database":    {func(a *adopter) { a.denied = "app" }, []string{"connect to the database app"}},
		"another version": {func(a *adopter) { a.server.Major = 16 }, []string{"postgres_version: 16"}},
		"musl":            {func(a *adopter) { a.locales["en_US.UTF-8"] = "" }, []string{"such as musl", withReindex}},
		"another glibc":   {func(a *adopter) { a.locales["de_DE.utf8"] = "2.17" }, []string{"de_DE.utf8 with glibc 2.17"}},
		"musl, reindexed": {func(a *adopter) { a.locales["en_US.UTF-8"], a.keys = "", withReindex }, nil},
		"a lost slot":     {func(a *adopter) { a.server.Slot = "lost" }, []string{"pg_drop_replication_slot"}},
		"all at once": {func(a *adopter) {
			needsFiles(&a.source)
			a.server.Build, a.server.Superuser, a.server.Slot = "on aarch64-linux", false, ""
			a.server.Senders, a.server.Tablespaces = []string{"db1"}, []string{"/srv/cold"}
			a.server.Settings["max_connections"], a.server.Databases[0].Locales = "300", []string{"sv_SE.UTF-8"}
		}, []string{
			"architecture", "CREATE ROLE postgres", "create the slot", "rename the host db1", "/srv/cold",
			"max_connections: 300", "sv_SE.UTF-8", "extension timescaledb", "timescaledb-2.14.2.so", "shop.stop",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			a := newAdopter(t)
			c.arrange(a)
			_, err := a.runStep(t, func(j *job, ctx context.Context) error { return j.region.CheckForeign(ctx, j.Target) })
			wantRefusal(t, err, c.want...)
			if a.Content(standbykit.Passfile) != "" {
				t.Error("the password is left on the host")
			}
		})
	}
}

func withUnlogged(a *adopter) {
	a.own.Databases[0].Unlogged = []census.Unlogged{{Name: "carts"}, {Name: "spare"}}
	a.source.Databases[0].Unlogged = []census.Unlogged{{Name: "carts", HasData: true}, {Name: "spare"}}
}

func withSlot(active bool, declaredPlugin string) func(*adopter) {
	return func(a *adopter) {
		a.own.Settings["wal_level"], a.source.Settings["wal_level"] = "logical", "logical"
		a.source.Slots = []census.Slot{{Name: "cdc", Database: "app", Plugin: "pgoutput", Active: active}}
		a.Put("/usr/lib/postgresql/17/lib/"+declaredPlugin+".so", "")
		if declaredPlugin != "" {
			a.region.LogicalSlots = []member.LiveSlot{{Name: "cdc", Type: "logical", Database: "app", Plugin: declaredPlugin}}
		}
	}
}

func withMD5(a *adopter) {
	for _, name := range []string{"old", "postgres"} {
		a.own.Roles = append(a.own.Roles, census.Role{Name: name, Password: "md5", Attributes: []string{"LOGIN"}})
	}
}

func withSubscription(a *adopter) {
	a.own.Databases[0].Subscriptions = []census.Subscription{{Name: "feed", Enabled: true}}
}

func withOtherOrder(a *adopter) {
	a.sorting = pgcollation.Survey{Stale: []string{"de-x-icu"}, Indexes: 2, Bytes: 3e6}
}

func withConsent(a *adopter) { a.given["consent"] = "shop" }

func TestSwitchoverFromAStoppedSource(t *testing.T) {
	type changes = []func(*adopter)
	reindexes := func(a *adopter) { a.keys = withReindex }
	givesUp := func(a *adopter) { a.region.LoseSlots = []string{"cdc"} }
	files := func(a *adopter) { needsFiles(&a.own) }
	replica := func(a *adopter) { a.leader = "db2" }
	cron := func(runs bool) func(*adopter) {
		return func(a *adopter) { a.own.Settings["shared_preload_libraries"], a.cronRuns = "pg_cron", runs }
	}
	carried := withSlot(true, "pgoutput")
	for name, c := range map[string]struct {
		arrange            changes
		age                time.Duration // of the source's census; negative without one
		refused, announced string
	}{
		"plain":                      {},
		"plain, built by b5a4fe98":   {age: -1},
		"unlogged":                   {arrange: changes{withUnlogged}, refused: "them: carts in app. To keep"},
		"unlogged, consent":          {arrange: changes{withUnlogged, withConsent}, announced: "carts in app. Their rows"},
		"unlogged, an old census":    {arrange: changes{withUnlogged}, age: 2 * time.Hour, refused: "carts in app, spare in"},
		"unlogged, no census":        {arrange: changes{withUnlogged}, age: -1, refused: "carts in app, spare in app"},
		"md5":                        {arrange: changes{withMD5}, refused: "stored as md5: old. "},
		"md5, consent":               {arrange: changes{withMD5, withConsent}, announced: "again on the new leader"},
		"slot":                       {arrange: changes{carried}, announced: "cdc is recreated"},
		"slot, an old census":        {arrange: changes{carried}, age: 2 * time.Hour, refused: "in the last hour"},
		"slot, no census":            {arrange: changes{carried}, age: -1, refused: "in the last hour"},
		"slot, not declared":         {arrange: changes{withSlot(true, ""), withConsent}, refused: "to patroni.slots"},
		"slot, another plugin":       {arrange: changes{withSlot(true, "wal2json")}, refused: "plugin: pgoutput}}"},
		"slot, no client":            {arrange: changes{withSlot(false, "pgoutput"), withConsent}, refused: "slots: [cdc]"},
		"slot, given up":             {arrange: changes{withSlot(false, ""), givesUp}, announced: "unread changes: cdc"},
		"subscription":               {arrange: changes{withSubscription, carried}, announced: "feed in app resumes"},
		"files":                      {arrange: changes{files, withConsent}, refused: "timescaledb-2.14.2.so"},
		"files on a replica":         {arrange: changes{files, replica}, refused: "tsearch_data/shop.stop"},
		"another order":              {arrange: changes{withOtherOrder, withConsent}, refused: "collations de-x-icu"},
		"another order on a replica": {arrange: changes{withOtherOrder, replica}, refused: withReindex},
		"another order, reindexed":   {arrange: changes{withOtherOrder, reindexes}, announced: "rebuilds 2 indexes (3 MB)"},
		"pg_cron, reindexed":         {arrange: changes{withOtherOrder, reindexes, cron(true)}, refused: "jobs: off"},
		"pg_cron, paused":            {arrange: changes{withOtherOrder, reindexes, cron(false)}, announced: "rebuilds"},
		"pg_cron, a slot":            {arrange: changes{carried, cron(true)}, announced: "a job of pg_cron may write"},
		"partitions by text": {
			arrange: changes{withOtherOrder, reindexes, func(a *adopter) { a.sorting.Partitioned = []string{"names"} }},
			refused: "ranges of text: names",
		},
		"a subscription to a reindexed table": {
			arrange: changes{withOtherOrder, reindexes, func(a *adopter) { a.sorting.Subscriptions = []string{"feed"} }},
			refused: `ALTER SUBSCRIPTION "feed" DISABLE;`,
		},
		"a subscription to a published table": {
			arrange: changes{withSubscription, carried, func(a *adopter) { a.decoded = []string{"feed"} }},
			refused: "feed would write before the logical slots exist",
		},
		"md5, with a password in the inventory": {
			arrange: changes{withMD5, func(a *adopter) { a.roles = "{name: old, password: 12345678x}" }},
		},
		"a setting": {
			arrange:   changes{func(a *adopter) { a.source.Settings["TimeZone"], a.own.Settings["TimeZone"] = "CET", "UTC" }},
			announced: "TimeZone is CET on the source, and UTC here",
		},
	} {
		t.Run(name, func(t *testing.T) {
			a := newAdopter(t)
			for _, change := range c.arrange {
				change(a)
			}
			if c.age >= 0 {
				_, _ = a.runStep(t, (*job).checkAdoptionReady) // while the source is running, this only takes the census
				a.PutBack(censusPath, a.Content(censusPath), time.Now().Add(-c.age))
			}
			a.running = false
			steps, err := a.runStep(t, (*job).checkAdoptionReady)
			if c.refused != "" {
				wantRefusal(t, err, c.refused)
				return
			}
			wantRefusal(t, err)
			got := strings.Join(steps.Warnings(), "\n")
			if !strings.Contains(got, c.announced) || c.announced == "" && got != "" {
				t.Errorf("announced %q, want %q", got, c.announced)
			}
		})
	}
}

func TestRunningSourceIsRefusedWithAllProblems(t *testing.T) {
	for _, check := range []bool{true, false} {
		a := newAdopter(t)
		withMD5(a)
		withOtherOrder(a)
		withUnlogged(a)
		a.check = check
		_, err := a.runStep(t, (*job).checkAdoptionReady)
		wantRefusal(t, err, "10.0.0.5 is still running", "carts in app", "md5: old", "de-x-icu")
		if written := a.Content(censusPath) != ""; written == check {
			t.Errorf("check mode is %t, and the census is written: %t", check, written)
		}
	}
}

func TestSiteKeepsTheSourcesCensus(t *testing.T) {
	a := newAdopter(t)
	withUnlogged(a)
	site := func(changes int, warning string) {
		t.Helper()
		steps, err := a.runSite(t)
		wantRefusal(t, err)
		if len(steps.Changed()) != changes || !strings.Contains(strings.Join(steps.Warnings(), "\n"), warning) {
			t.Fatalf("want %d changes and %q:\n%s%q", changes, warning, steps, steps.Warnings())
		}
	}
	site(1, "them: carts in app. ")
	site(0, "them: carts in app. ")
	withSlot(true, "")(a)
	site(1, "before the switchover: the source has the logical slot cdc")
	a.denied = "postgres"
	site(0, "are not known")
	a.running = false
	site(0, "the logical slot cdc")

	withOtherOrder(a)
	_, err := a.runSite(t)
	wantRefusal(t, err, "sorts differently here")

	a.etcd.Put("/service/shop/config", "{}", 0)
	site(1, "")
	if a.Content(censusPath) != "" {
		t.Error("the census outlives the adoption")
	}
}

func TestReindex(t *testing.T) {
	a := newAdopter(t)
	withOtherOrder(a)
	reindexAll := func(want string) {
		t.Helper()
		_, err := a.runStep(t, (*job).reindexAll)
		if (err != nil) != (a.broken != nil) {
			t.Fatalf("got %v, want %v", err, a.broken)
		}
		if got := strings.Join(a.executed, " "); got != want {
			t.Fatalf("reindexed %q, want %q", got, want)
		}
	}
	reindexAll("") // not without the key
	a.keys, a.broken = withReindex, fake.Exit(3, "could not create unique index")
	reindexAll("")
	a.broken = nil
	reindexAll("dbname='app'")
	reindexAll("dbname='app'")
}

func TestClientsStayOutIfAnIndexCannotBeBuilt(t *testing.T) {
	const file, rule = "/var/lib/postgresql/17/shop/pg_hba.conf", "hostssl all all 10.0.0.0/24 scram-sha-256\n"
	a := newAdopter(t)
	withOtherOrder(a)
	a.keys, a.broken = withReindex, fake.Exit(3, "could not create unique index")
	a.region.OwnObjects = (&restOnly{}).Apply
	if _, err := a.runStep(t, (*job).blockClients); err == nil {
		t.Error("the promotion goes on although pg_hba.conf could not be read")
	}
	a.Put(file, rule)
	_, err := a.runStep(t, (*job).blockClients)
	wantRefusal(t, err)
	if _, err := a.runStep(t, (*job).finishPromotion); err == nil {
		t.Fatal("the promotion ended although an index cannot be built")
	}
	if !strings.HasPrefix(a.Content(file), "#") {
		t.Fatalf("pg_hba.conf has %s", a.Content(file))
	}
	a.broken = nil
	if _, err := a.runStep(t, (*job).finishPromotion); err != nil {
		t.Fatal(err)
	}
	if a.Content(file) != rule {
		t.Errorf("pg_hba.conf has %s", a.Content(file))
	}
}

func TestThePoolersRoleIsCreatedBeforeClientsAreAdmitted(t *testing.T) {
	const file, rule = "/var/lib/postgresql/17/shop/pg_hba.conf", "local all all scram-sha-256\n"
	a := newAdopter(t)
	a.Put(file, suspendedPrefix+rule)
	var rulesAtCreation string
	a.region.OwnObjects = func(context.Context, *runner.Target) error {
		rulesAtCreation = a.Content(file)
		return nil
	}
	if _, err := a.runStep(t, (*job).finishPromotion); err != nil {
		t.Fatal(err)
	}
	if rulesAtCreation != suspendedPrefix+rule || a.Content(file) != rule {
		t.Errorf("pg_hba.conf had %q when the role was created, and now has %q", rulesAtCreation, a.Content(file))
	}
}
