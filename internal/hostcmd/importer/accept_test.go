package importer

import (
	"reflect"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
)

func TestOnlyWhatIsNamedIsAccepted(t *testing.T) {
	work := &task{Request: Request{Accepted: []string{"one:app:s.old", "one:app:s.a_b"}}}
	app, other := work.newLink("app"), work.newLink("my,app")
	app.requireAccepted("one", "accepted", facts{"s.old": "", `s."a_b"`: ""}, nil)
	app.requireAccepted("one", "name", facts{"s.old": "", "s.older": "why", `s."a b"`: "", "s.a,b; rm": ""},
		advice.Say("fix"))
	app.requireAccepted("two", "reason", facts{"s.old": ""}, nil)
	other.requireAccepted("one", "database", facts{"s.old": ""}, nil)
	want := []Obstacle{
		{What: `name: s."a b", s.a,b; rm, s.older (why)`, Fix: advice.Say("fix"),
			Accept: "one:app:s.%22a+b%22,one:app:s.a%2Cb%3B+rm,one:app:s.older"},
		{What: "reason: s.old", Accept: "two:app:s.old"},
		{What: "database: s.old", Accept: "one:my%2Capp:s.old"},
	}
	if got := work.reply.Obstacles; !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v", got)
	}
}

func TestBodiesThatTheNewVersionReadsOtherwise(t *testing.T) {
	words := vocabulary{gone: []string{"pg_start_backup", "pg_stat_bgwriter buffers_backend"},
		reserved: []string{"system_user"}, renamed: []string{"postgres"}}
	for body, want := range map[string]string{
		"SELECT SYSTEM_USER FROM a":                          "system_user is now a keyword",
		`SELECT a.system_user, "system_user" -- system_user`: "",
		"PERFORM pg_catalog.pg_start_backup('x')":            "pg_start_backup no longer exists",
		"SELECT buffers_backend FROM pg_stat_bgwriter":       "pg_stat_bgwriter.buffers_backend no longer exists",
		"SELECT buffers_backend FROM my_pg_stat_bgwriter":    "",
		"SELECT current_user = 'postgres'":                   "the role postgres is renamed",
	} {
		if got := words.explain(body); got != want {
			t.Errorf("%s: got %q, want %q", body, got, want)
		}
	}
}

func TestAVendorsNameMeansNothingOnAPlainServer(t *testing.T) {
	for roles, want := range map[string]string{
		"postgres rds_app cloudsql_app": "", "rdsadmin rds_iam app": "rdsadmin rds_iam",
	} {
		if got := strings.Join(ListVendorRoles(strings.Fields(roles)), " "); got != want {
			t.Errorf("%s: got %q, want %q", roles, got, want)
		}
	}
}
