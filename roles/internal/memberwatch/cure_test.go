package memberwatch

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

func TestCuresForAServerThatDoesNotStart(t *testing.T) {
	m := Member{View: &runner.View{Host: runner.Peer{Name: "db2"}}, Data: "/data", isDiagnosis: true}
	for logged, want := range map[string]string{
		`data directory "/data" has invalid permissions`:          "run `sudo chmod 700 /data` on db2, then run site.yml",
		`data directory "/data" has wrong ownership`:              "run `sudo chown -R postgres: /data` on db2",
		`lock file "/run/postgresql/.s.PGSQL.5432.lock" is empty`: "|| rm -f /run/postgresql/.s.PGSQL.5432.lock'`",
		`lock file "postmaster.pid" is empty`:                     "|| rm -f /data/postmaster.pid'`",
		`lock file "/etc/passwd" is empty`:                        "pgrun knows no cure for this",
	} {
		if got := m.adviseStart(logged); !strings.Contains(got, want) {
			t.Errorf("%s: %s", logged, got)
		}
	}
}
