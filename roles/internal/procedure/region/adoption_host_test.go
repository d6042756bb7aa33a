package region

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/internal/service/etcd/etcdtest"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/etcd"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/census/censustest"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// restOnly stands in for the role patroni, which imports this package.
type restOnly struct{}

func (*restOnly) Validate(*runner.View)                       {}
func (*restOnly) Apply(context.Context, *runner.Target) error { return nil }
func (*restOnly) Publish(v *runner.View) any {
	return rest.Published{REST: runner.HTTP(v.Host.Address, 8008), Limits: "max_connections=200"}
}

// adopter is the member db1 of the standby cluster shop, together with its source.
type adopter struct {
	*fake.Host
	etcd   *etcdtest.Cluster
	region Region
	given  map[string]string
	keys   string // extra keys of the cluster section
	roles  string // of the section postgres
	hba    string // of the section postgres
	pki    string // the keys of that section
	check  bool
	leader string

	own      census.Census
	sorting  pgcollation.Survey // of the database app
	decoded  []string           // subscriptions that write to published tables
	cronRuns bool
	replay   standbykit.Replay

	running  bool // whether the source is running
	source   census.Census
	server   standbykit.ForeignServer
	plain    standbykit.PlainClients
	locales  map[string]string
	denied   string   // a database of the source that rejects connections
	executed []string // the databases that were reindexed
	broken   error    // the error of REINDEX
}

const (
	serverBin  = "/usr/lib/postgresql/17/bin"
	censusPath = "/var/lib/pgrun/shop.adoption.census.json"
)

func plainCensus() census.Census {
	return census.Census{Major: 17, Settings: map[string]string{"wal_level": "replica"}, Databases: []census.Database{
		{Name: "app", AllowsConnections: true}, {Name: "closed"}, {Name: "postgres", AllowsConnections: true},
	}}
}

// newAdopter returns an adopter whose source is running, and can be adopted once it has stopped.
func newAdopter(t *testing.T) *adopter {
	t.Helper()
	a := &adopter{
		Host: fake.New(), etcd: etcdtest.New(etcdtest.Three("db1", "db2", "db3")...), leader: "db1", running: true,
		own: plainCensus(), source: plainCensus(), given: map[string]string{"to": "shop", "checkpoint": "0/3000028"},
		replay:  standbykit.Replay{Received: 0x30000A0, Replayed: 0x30000A0},
		locales: map[string]string{"en_US.UTF-8": "2.41"},
		region: Region{Follower: standbykit.Follower{
			Member: member.Member{Namespace: "/service"}, ReplicationPassword: config.NewSecret(`a:b\c`),
		}},
	}
	a.region.Run = &Run{}
	const server = `{"major": 17, "build": "PostgreSQL 17.2 on x86_64-pc-linux-gnu", "superuser": true, "slot": "reserved",
"settings": {"max_connections": "100"}, "databases": [{"name": "app", "locales": ["en_US.UTF-8"]}]}`
	if err := json.Unmarshal([]byte(server), &a.server); err != nil {
		t.Fatal(err)
	}
	a.AddUser("postgres", 100, "/var/lib/postgresql", "/bin/bash")
	a.PutDir("/run/pgrun", modules.Root(0o755))
	a.Install(fake.Package{Name: "libc6", Version: "2.41-12"})
	a.Say("C\nen_US.utf8\n", "locale", "-a")
	a.etcd.Put("/service/shop/config", `{"standby_cluster": {}}`, 0)
	a.Handle("*", "http://10.0.0.1:2379/*", a.etcd.Serve)
	a.Serve("GET", "http://10.0.0.1:8008/patroni", 200, `{"timeline": 1}`)
	a.Handle("GET", "http://10.0.0.1:8008/cluster", func(modules.Request) (*modules.Response, error) {
		body := fmt.Sprintf(`{"members": [{"name": %q, "role": "standby_leader"}]}`, a.leader)
		return &modules.Response{Status: 200, Body: []byte(body)}, nil
	})
	a.Answer(func(modules.Command) (string, error) {
		if !a.running {
			return "", fake.Exit(2, "")
		}
		return "", nil
	}, serverBin+"/pg_isready")
	a.Answer(a.runPsql, serverBin+"/psql")
	return a
}

func inJSON[T any](value T) (string, error) {
	text, err := json.Marshal(value)
	return string(text), err
}

func connectsTo(c modules.Command, database string) bool {
	return slices.ContainsFunc(c.Argv, func(arg string) bool { return strings.HasSuffix(arg, "dbname='"+database+"'") })
}

func (a *adopter) runPsql(c modules.Command) (string, error) {
	if !c.IsScript() {
		return a.psqlOnSource(c)
	}
	if output, is := censustest.Answer(&a.own, c); is {
		return output, nil
	}
	switch script := string(c.Stdin); {
	case strings.Contains(script, pgcollation.BeginRebuild):
		if a.broken == nil {
			a.executed, a.sorting = append(a.executed, c.Argv[len(c.Argv)-3]), pgcollation.Survey{}
		}
		return "", a.broken
	case strings.Contains(script, "'partitioned'") && connectsTo(c, "app"):
		return inJSON(a.sorting)
	case strings.Contains(script, readDecoded):
		return inJSON(a.decoded)
	case strings.Contains(script, "cron.launch_active_jobs"):
		return inJSON(a.cronRuns)
	case strings.Contains(script, "pg_stat_wal_receiver"):
		return inJSON(a.replay)
	}
	return "{}", nil
}

func (a *adopter) psqlOnSource(c modules.Command) (string, error) {
	if connectsTo(c, a.denied) || a.Content(standbykit.Passfile) != `*:*:*:replicator:a\:b\\c`+"\n" {
		return "", fake.Exit(2, "psql: error: no pg_hba.conf entry")
	}
	if output, is := censustest.Answer(&a.source, c); is {
		return output, nil
	}
	if strings.Contains(string(c.Stdin), standbykit.ReadLibcLocales) {
		return inJSON(a.locales)
	}
	if strings.Contains(string(c.Stdin), standbykit.ReadPlainClients) {
		return inJSON(a.plain)
	}
	return inJSON(a.server)
}

// runStep runs a step on db1.
func (a *adopter) runStep(t *testing.T, do step) (*roletest.Steps, error) {
	t.Helper()
	c := roletest.Cluster{Name: "shop", Given: a.given, Registry: runner.Registry{
		{Name: cluster.Name, New: cluster.New}, {Name: pki.Name, New: pki.New},
		{Name: etcd.Name, Group: "etcd", New: etcd.New, Reads: []string{pki.Name}},
		{Name: postgres.Name, Group: "postgres", New: postgres.New, Reads: []string{cluster.Name, pki.Name}},
		{Name: "patroni", Group: "postgres", New: func() runner.Role { return &restOnly{} },
			Reads: []string{cluster.Name, pki.Name, postgres.Name}},
	}}
	c.Hosts = []roletest.Host{{Name: "db1", Address: "10.0.0.1", Groups: []string{"etcd", "postgres"},
		Sections: map[string]string{
			cluster.Name:  `{name: shop, postgres_version: 17, standby_of: "postgresql://10.0.0.5", ` + a.keys + "}",
			postgres.Name: "{roles: [" + a.roles + "], hba: [" + a.hba + "]}",
			pki.Name:      "{" + a.pki + "}",
		}}}
	target, steps := c.Target(t, "db1", "patroni", a.Host, a.check)
	return steps, do(a.region.newJob(target), t.Context())
}

func (a *adopter) runSite(t *testing.T) (*roletest.Steps, error) {
	t.Helper()
	return a.runStep(t, func(j *job, ctx context.Context) error { return j.region.CheckAdoption(ctx, j.Target) })
}

// wantRefusal expects a refusal that contains all the strings, or no error if none are given.
func wantRefusal(t *testing.T, err error, texts ...string) {
	t.Helper()
	if len(texts) == 0 {
		if err != nil {
			t.Fatal(err)
		}
		return
	}
	if !runner.IsRefused(err) {
		t.Fatalf("got %v, want a refusal with %q", err, texts)
	}
	for _, text := range texts {
		if !strings.Contains(err.Error(), text) {
			t.Errorf("no %q in: %v", text, err)
		}
	}
}
