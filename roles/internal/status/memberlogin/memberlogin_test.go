package memberlogin_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/pg/scram"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/status/memberlogin"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
	"github.com/pgrun/pgrun/runner/roletest"
)

// newObserver returns db1 of a cluster to which db3 has not been added yet.
func newObserver(t *testing.T, state string) *runner.Observer {
	h, c := fake.New(), roletest.Cluster{Registry: roles.Registry()}
	for _, n := range []string{"1", "2", "3"} {
		c.Hosts = append(c.Hosts, roletest.Host{Name: "db" + n, Address: "10.0.0." + n, Groups: []string{"etcd", "postgres"}})
	}
	h.Put(conf.Path, "postgresql: {authentication: {replication: {password: right}, rewind: {password: right}}}")
	h.Say(state, "/usr/lib/postgresql/17/bin/psql")
	h.Serve("GET", "http://10.0.0.1:8008/cluster", 200,
		`{"members": [{"name": "db1"}, {"name": "db2", "role": "leader"}]}`)
	return c.Observer(t, "db1", "patroni", h)
}

func formatRule(kind, database, user, address, method string) string {
	return fmt.Sprintf(`{"type": %q, "databases": [%q], "users": [%q], "address": %q, "netmask": "255.255.255.255",
"method": %q},`, kind, database, user, address, method)
}

func TestReport(t *testing.T) {
	right, _ := scram.NewVerifier("right")
	wrong, _ := scram.NewVerifier("wrong")
	sound := `"login": true, "replication": true, "mayrewind": true, "verifier": "` + right + `"`
	changed, reject := `"verifier": "`+wrong+`"`, formatRule("host", "replication", "all", "all", "reject")
	for name, c := range map[string]struct {
		server, replicator, rewind, rules, want string
		stops                                   bool
	}{
		"sound":           {},
		"password":        {replicator: changed, want: "does not have the password", stops: true},
		"NOLOGIN":         {replicator: `"login": false`, want: "NOLOGIN", stops: true},
		"NOREPLICATION":   {replicator: `"replication": false`, want: "NOREPLICATION", stops: true},
		"expired":         {replicator: `"isexpired": true`, want: "expired", stops: true},
		"ignored limit":   {replicator: `"limit": 0`},
		"limit of 17.2":   {server: `"version": 170002`, replicator: `"limit": 1`, want: "limit of 1", stops: true},
		"rewind's limit":  {rewind: `"limit": 0`, want: `"rewind_user" has a connection limit`},
		"rewind's grants": {rewind: `"mayrewind": false`, want: "privileges"},
		"delayed replica": {server: `"isprimary": false`, replicator: changed},
		"current replica": {server: `"isprimary": false, "iscurrent": true`, replicator: changed, want: "password"},
		"rejected":        {rules: reject, want: `"replicator" from db2:`, stops: true},
		"invalid file":    {rules: reject + "{},"},
		"only plain text": {rules: formatRule("hostnossl", "replication", "all", "all", "reject")},
		"unknown group":   {rules: formatRule("host", "replication", "+staff", "all", "reject")},
		"all databases":   {rules: formatRule("host", "all", "all", "10.0.0.2", "ldap"), want: `"rewind_user" from db2`},
		"senders":         {server: `"maxsenders": 1, "senders": [{}]`, want: "raise max_wal_senders", stops: true},
	} {
		rules := c.rules + formatRule("hostssl", "replication", "replicator", "10.0.0.2", "scram-sha-256") +
			formatRule("host", "all", "rewind_user", "10.0.0.2", "scram-sha-256") + `{"type": "local"}`
		state := fmt.Sprintf(`{"isprimary": true, "hastls": true, "version": 170003, %s, "rules": [%s],
"roles": {"replicator": {%s, %s}, "rewind_user": {%[3]s, %[5]s}}}`, cmp.Or(c.server, `"maxsenders": 10`), rules, sound,
			cmp.Or(c.replicator, sound), cmp.Or(c.rewind, sound))
		found, notes := memberlogin.Report(t.Context(), newObserver(t, state))
		if len(notes) > 0 || len(found) != min(1, len(c.want)) ||
			c.want != "" && (!strings.Contains(found[0].String(), c.want) || (found[0].Stops == runner.Failover) != c.stops) {
			t.Errorf("%s: %+v, %v", name, found, notes)
		}
	}
}

func TestARuleCountsOnlyOnAServerThatStays(t *testing.T) {
	o := newObserver(t, "")
	o.Controller = consult.Fake(func(context.Context, consult.Request) ([]consult.Answer[queries.Lockout], error) {
		return []consult.Answer[queries.Lockout]{
			{Host: "db1", Value: queries.Lockout{Role: "a", Rule: "b"}},
			{Host: "db2", Value: queries.Lockout{Role: "a"}}, {Host: "db3", Unknown: "down"},
		}, nil
	})
	for first, want := range []int{2, 1} {
		if found := memberlogin.FindLockouts(t.Context(), o, o.Group("postgres")[first:]); len(found) != want {
			t.Errorf("%+v, want %d", found, want)
		}
	}
}

func TestAReplicaDoesNotBlockItsOwnReinitialization(t *testing.T) {
	o := newObserver(t, "")
	o.Controller = consult.Fake(func(context.Context, consult.Request) ([]consult.Answer[queries.Lockout], error) {
		return []consult.Answer[queries.Lockout]{{Host: o.Host.Name, Value: queries.Lockout{Role: "a"}}}, nil
	})
	others := slices.DeleteFunc(o.Group("postgres"), func(p runner.Peer) bool { return p.Name == o.Host.Name })
	if found := memberlogin.FindLockouts(t.Context(), o, others); len(found) > 0 {
		t.Errorf("the replica's own catalog counts: %+v", found)
	}
}

func TestExplainRefusal(t *testing.T) {
	for stderr, want := range map[string]string{
		`FATAL:  role "postgres" is not permitted to log in`: "postgres` on db2",
		"fe_sendauth: no password supplied":                  "local all postgres peer",
		"FATAL:  the database system is starting up":         "",
	} {
		found := memberlogin.ExplainRefusal(t.Context(), newObserver(t, ""), &modules.ExitError{Code: 2, Stderr: stderr})
		if len(found) != min(1, len(want)) || want != "" && !strings.Contains(found[0].String(), want) {
			t.Errorf("%s: %+v", stderr, found)
		}
	}
}
