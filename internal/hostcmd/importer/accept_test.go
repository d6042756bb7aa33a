package importer

import (
	"reflect"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
)

func TestOnlyWhatIsNamedIsAccepted(t *testing.T) {
	work := &task{Request: Request{Accepted: []string{"s.old", "s.Price_list"}}}
	work.requireAccepted("accepted", facts{"s.old": "", `s."Price ""list"""`: ""}, nil)
	work.requireAccepted("open", facts{"s.old": "", "s.older": "why", "s.a,b; rm": ""}, advice.Say("fix"))
	want := Obstacle{What: "open: s.a,b; rm, s.older (why)", Fix: advice.Say("fix"), Accept: "s.a_b_rm,s.older"}
	if got := work.reply.Obstacles; len(got) != 1 || !reflect.DeepEqual(got[0], want) {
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
