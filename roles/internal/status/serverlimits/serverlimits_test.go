package serverlimits_test

import (
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/roles/internal/patroni/watchdog"
	"github.com/pgrun/pgrun/roles/internal/status/serverlimits"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// scenario is a server, and the report that it must get.
type scenario struct {
	section     string // of postgres
	state       string // members of the first query's JSON
	inDatabase  string // the JSON of any later query; "" fails it
	certificate string
	isReplica   bool
	want        string // a regular expression for all lines
}

func newCluster(section string) roletest.Cluster {
	groups, sections := []string{"etcd", "postgres"}, map[string]string{"postgres": section}
	return roletest.Cluster{Registry: roles.Registry(), Hosts: []roletest.Host{
		{Name: "db1", Address: "10.0.0.1", Groups: groups, Sections: sections},
		{Name: "db2", Address: "10.0.0.2", Groups: groups, Sections: sections},
	}}
}

// report returns a line for each finding and note, and the scripts that were run.
func (s scenario) report(t *testing.T) (text string, scripts []string) {
	h := fake.New()
	h.Install(fake.Package{Name: "libc6", Version: "2.41-12"})
	h.Say(s.certificate, "head")
	h.Answer(func(c modules.Command) (string, error) {
		if scripts = append(scripts, string(c.Stdin)); len(scripts) == 1 {
			return "{" + s.state + "}", nil
		}
		if s.inDatabase == "" {
			return "", errors.New("lock timeout")
		}
		return s.inDatabase, nil
	}, "/usr/lib/postgresql/17/bin/psql")
	node := rest.Node{State: "running", Role: "primary"}
	if s.isReplica {
		node.Role = "replica"
	}
	o := newCluster(s.section).Observer(t, "db1", "patroni", h)
	findings, notes := serverlimits.Report(t.Context(), o, node, watchdog.Asked{Device: "/dev/watchdog"})
	var lines []string
	for _, f := range findings {
		writes := "yes"
		if f.Stops&runner.Writes != 0 {
			writes = "no"
		} else if f.Hinders&runner.Writes != 0 {
			writes = "partly"
		}
		if f.Broken != (writes == "no") || f.Settles != 0 {
			t.Errorf("only the stop may fail a run, and nothing delay it: %+v", f)
		}
		lines = append(lines, fmt.Sprintf("%s %s: %s", f.Code, writes, f))
	}
	for _, note := range notes {
		lines = append(lines, advice.Format("note: %s", note.Text).String())
	}
	return strings.Join(lines, "\n"), scripts
}

func checkScenarios(t *testing.T, section string, all map[string]scenario) {
	for name, s := range all {
		t.Run(name, func(t *testing.T) {
			s.section = cmp.Or(s.section, section)
			if got, _ := s.report(t); !regexp.MustCompile("^" + s.want + "$").MatchString(got) {
				t.Errorf("got:\n%s\nwant:\n%s", got, s.want)
			}
		})
	}
}

func app(fields string) string { return `"databases": [{"name": "app", "limit": -1, ` + fields + `}]` }

func inDays(n int) int64 { return time.Now().AddDate(0, 0, n).Unix() }

func TestWraparound(t *testing.T) {
	const temp = `{"temporary": [{"schema": "pg_temp_3", "name": "t", "session": {"pid": 7}}]}`
	near, stopped := app(`"xidage": 2144483646`), app(`"xidage": 2144483647`)
	checkScenarios(t, "", map[string]scenario{
		"young":            {state: app(`"xidage": 999999999`) + `, "membersegments": 45000`},
		"late autovacuum":  {state: app(`"xidage": 1300000000`) + `, "freezemaxage": 1200000000`},
		"invalid database": {state: app(`"xidage": 2144483647, "limit": -2`)},
		"replica":          {state: stopped, isReplica: true},
		"latest autovacuum": {state: app(`"xidage": 1900000000`) + `, "freezemaxage": 2000000000`,
			want: "xid-wraparound yes: only 244 million .*cannot be read.*vacuumdb.*"},
		"autovacuum fails": {state: stopped, inDatabase: `{"oldest": "public.t"}`,
			want: "xid-wraparound no: .*public.t .*autovacuum fails.*vacuumdb.*"},
		"autovacuum is off": {state: near + `, "off": ["autovacuum"]`, inDatabase: `{}`,
			want: "xid-wraparound yes: .*autovacuum off.*\nnote: .*without autovacuum"},
		"closed database": {state: app(`"xidage": 1000000000, "closed": true`), want: ".*only autovacuum.*pgrun logs.*"},
		"temporary table": {state: near, inDatabase: temp, want: ".*pg_temp_3.t of session 7.*pid = 7 .*vacuumdb.*"},
		"unknown session": {state: near, inDatabase: strings.Replace(temp, "7", "0", 1),
			want: `.*DROP TABLE pg_temp_3."t".*`},
		"temporary table at the stop": {state: stopped, inDatabase: temp,
			want: ".*pause --wait.*DROP SCHEMA pg_temp_3 .*--single.*restart.*resume.yml.*vacuumdb.*"},
		"multixacts": {state: app(`"multixactage": 2144483647`), want: "multixact-wraparound partly: .*multixact IDs.*"},
		"members": {state: app(`"multixactage": 9`) + `, "membersegments": 62000`,
			want: "multixact-wraparound yes: .*multixact members.*freeze_min_age=0.*"},
		"no members left": {state: app(`"multixactage": 9`) + `, "membersegments": 82039`, want: ".* partly: .*"},
	})
}

func TestHolders(t *testing.T) {
	heldBy := func(fields string) string {
		return app(`"xidage": 1200000000`) + `, "holders": [{"kind": "prepared", "age": 5}, {"age": 1100000000, ` +
			fields + `}, {"kind": "slot", "name": "follower", "age": 1100000001}]`
	}
	open := func(fields string) string {
		return `"holders": [{"kind": "session", "seconds": 21600, ` + fields + `}]`
	}
	checkScenarios(t, "", map[string]scenario{
		"prepared": {state: heldBy(`"kind": "prepared", "name": "a'b", "database": "shop"`),
			want: `.*-d shop .*ROLLBACK PREPARED .*a\\x27b.*vacuumdb.*`},
		"session": {state: heldBy(`"kind": "session", "pid": 7, "began": "2026-01-01T01:00:00+01:00"`),
			want: ".*pid = 7 AND xact_start = '2026-01-01T00:00:00Z'.*"},
		"unused slot": {state: heldBy(`"kind": "slot", "name": "old"`), want: `.*pg_drop_replication_slot\('old'\).*`},
		"an import":   {state: heldBy(`"kind": "slot", "name": "pgrun_import_app"`), want: ".*of an import: let its.*"},
		"logical slot": {state: heldBy(`"kind": "slot", "name": "feed", "pid": 7, "database": "app"`),
			want: ".*logical slot feed: have its client confirm.*"},
		"member": {state: heldBy(`"kind": "slot", "name": "db2", "pid": 7`), want: ".*feedback.*terminate.* on db2;.*"},
		"multixact": {state: app(`"multixactage": 1000000000`) + "," + open(`"seconds": 3600`), inDatabase: "{}",
			want: ".*may be held back.*vacuumdb.*does not help.*terminate.*"},
		"stranger":  {state: heldBy(`"kind": "feedback", "name": "far"`), want: ".*replica far: end the oldest.*"},
		"forgotten": {state: open(`"state": "idle in transaction"`), want: "long-transaction yes: .*terminate.*"},
		"working":   {state: open(`"state": "active"`), want: "note: .*"},
		"dump":      {state: open(`"state": "idle in transaction", "name": "pg_dump"`), want: "note: .*"},
		"recent":    {state: open(`"state": "idle in transaction", "seconds": 21599`)},
	})
}

func TestLogins(t *testing.T) {
	role := func(name, fields string, args ...any) string {
		return `"roles": {"` + name + `": {"login": true, "haspassword": true, "limit": -1, ` +
			fmt.Sprintf(fields, args...) + `}}`
	}
	const dated, expires = "roles: [{name: app, valid_until: 2020-01-01}]", `"expires": %d`
	checkScenarios(t, "roles: [{name: app}]", map[string]scenario{
		"far":     {state: role("app", expires, inDays(31))},
		"month":   {state: role("app", expires, inDays(29)), want: "note: .*app. expires.*"},
		"week":    {state: role("app", expires, inDays(6)), want: "password-expiring yes: .*"},
		"planned": {section: dated, state: role("app", expires, inDays(6)), want: "note: .*"},
		"expired": {state: role("app", expires, 0), want: "password-expired partly: .*role .app. has expired.*ALTER ROLE.*"},
		"dated":   {section: dated, state: role("app", expires, 0), want: "password-expired .*Z: set a later valid_until.*"},
		"ldap":    {state: role("app", `"expires": 0, "haspassword": false`)},
		"group":   {section: "roles: [{name: app, nologin: true}]", state: role("app", `"expires": 0, "login": false`)},
		"nologin": {state: role("app", `"login": false`), want: "login-denied partly: .*NOLOGIN.*site.yml.*"},
		"limit 0": {state: role("app", `"limit": 0`), want: "login-denied partly: .*"},
		"limit 1": {state: role("app", `"limit": 1, "sessions": 1`)},
		"below":   {state: role("app", `"limit": 5, "sessions": 4`)},
		"exempt":  {state: role("app", `"limit": 5, "sessions": 5, "superuser": true`)},
		"full":    {state: role("app", `"limit": 5, "sessions": 5`), isReplica: true, want: "role-connection-limit partly.*"},
		"missing": {want: "note: .*does not exist.*"},
		"own":     {section: "{}", state: role("pgrun_probe", expires, 0), want: "service-login-denied .*local.*infinity.*"},
	})
}

func TestDatabases(t *testing.T) {
	checkScenarios(t, "databases: [{name: app}]", map[string]scenario{
		"open":      {state: app(`"glibc": "2.41"`)},
		"unmanaged": {section: "{}", state: app(`"closed": true`)},
		"closed":    {state: app(`"closed": true`), want: "database-closed partly: .*ALLOW_CONNECTIONS true.*"},
		"limit 0":   {state: app(`"limit": 0`), want: "database-closed partly: .*LIMIT -1.*"},
		"invalid":   {state: app(`"limit": -2`), want: "database-closed partly: .*DROP DATABASE.*"},
		"full":      {state: app(`"limit": 5, "sessions": 5`), want: "database-connection-limit partly: .*"},
		"denied": {section: "{}", state: `"denied": [{"role": "a", "database": "b"}]`,
			want: `login-denied partly: .*GRANT CONNECT ON DATABASE "b" TO "a".*`},
		"glibc":          {state: app(`"glibc": "2.36"`), want: "collation-mismatch yes: .*REINDEX.*REFRESH.*"},
		"fresh sequence": {state: app(`"inserted": 25000`), inDatabase: `{"used": 0.7}`},
		"used sequence":  {state: app(`"inserted": 25000`), inDatabase: `{"used": 0.9}`, want: "note: .*90 %.*"},
		"late sequence":  {state: app(`"inserted": 25000`), inDatabase: `{"used": 0.96}`, want: "sequence-exhaustion yes.*"},
		"spent sequence": {state: app(`"inserted": 25000`), inDatabase: `{"used": 1}`, want: "sequence-exhaustion partly.*"},
		"migration":      {state: app(`"inserted": 25000`), want: "note: .*not read.*lock timeout"},
	})
}

func TestRevokedConnectIsNotExpected(t *testing.T) {
	_, scripts := scenario{section: `databases: [{name: app, owner: app, grants: [
  {to: app, database: [CONNECT], state: absent}, {to: a, database: [connect]}, {to: b, tables: [select]}]}]`}.report(t)
	if want := `'[{"role":"a","database":"app"}]'`; !strings.Contains(scripts[0], want) {
		t.Errorf("the script lacks %s:\n%.300s", want, scripts[0])
	}
}

func TestManyDatabasesCostFewConnections(t *testing.T) {
	for inserted, want := range map[int]int{100: 1, 1e6: 2, 1e9: 4} {
		list := strings.Repeat(fmt.Sprintf(`,{"name": "tenant", "inserted": %d}`, inserted), 100)
		_, scripts := scenario{state: `"databases": [` + list[1:] + "]", inDatabase: "{}"}.report(t)
		if len(scripts) != want {
			t.Errorf("%d rows: %d queries, want %d", inserted, len(scripts), want)
		}
	}
}

func TestServer(t *testing.T) {
	const checksums = `"checksums": {"failures": 2, "last": %d}`
	checkScenarios(t, "", map[string]scenario{
		"unreadable": {state: "?", want: "state-unknown .*"},
		"damage":     {state: fmt.Sprintf(checksums, inDays(0)), want: "checksum-failures .*switchover.*reinit.*"},
		"old damage": {state: fmt.Sprintf(checksums, inDays(-2)), want: "note: .*damaged.*"},
		"ordinary":   {state: `"sessions": 85, "maxconnections": 100, "slots": [{"retained": 4, "left": 5}]`},
		"crowded":    {state: `"sessions": 86, "maxconnections": 100`, want: "note: 86 of .*"},
		"slots":      {state: `"slots": [{"retained": 6, "left": 5}, {"lost": true}]`, want: "note.*retains.*\nnote.*lost.*"},
		"clock":      {state: `"clockahead": -60`, isReplica: true, want: "note: .*differ by 60 s.*"},
	})
}

func TestOwnCertificate(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	issue := func(days int) string {
		template := &x509.Certificate{NotBefore: time.Unix(inDays(days-90), 0), NotAfter: time.Unix(inDays(days), 0)}
		der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
		if err != nil {
			t.Fatal(err)
		}
		return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})) +
			string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	}
	const state = `"certificate": "own.crt"`
	checkScenarios(t, "parameters: {ssl_cert_file: own.crt}", map[string]scenario{
		"renewed later": {state: state, certificate: issue(20)},
		"expiring":      {state: state, certificate: issue(5), want: "certificate-expiring yes: .*"},
		"expired":       {state: state, certificate: issue(-1), want: "certificate-expired partly: .*own.crt expired.*"},
		"of pki":        {section: "{}", state: state, certificate: issue(-1)},
	})
}
