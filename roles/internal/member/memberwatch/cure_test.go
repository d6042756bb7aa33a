package memberwatch

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

func TestCuresForAServerThatDoesNotStart(t *testing.T) {
	const (
		chmod  = "run `sudo chmod 700 /data` on db2; then run `pgrun site.yml`"
		chown  = "run `sudo chown -R postgres: /data` on db2"
		noCure = "pgrun knows no fix for this"
		socket = "/run/postgresql/.s.PGSQL.5432.lock"
	)
	right := modules.Attributes{Owner: "postgres", Mode: 0o750}
	open, foreign := modules.Attributes{Owner: "postgres", Mode: 0o777}, modules.Attributes{Owner: "root", Mode: 0o700}
	m := Member{View: &runner.View{Host: runner.Peer{Name: "db2"}}, Data: "/data", isDiagnosis: true}
	for _, c := range []struct {
		logged     string
		data       modules.Attributes
		lock, want string
	}{
		{`data directory "/data" has invalid permissions`, open, "", chmod},
		{`Datenverzeichnis »/data« hat ungültige Zugriffsrechte`, open, "", chmod},
		{`data directory "/data" has wrong ownership`, foreign, "", chown},
		{`le répertoire des données « /data » a un mauvais propriétaire`, foreign, "", chown},
		{`"/data" is not a valid data directory`, right, "", noCure},
		{`lock file "` + socket + `" is empty`, right, "", "|| rm -f " + socket + "'`"},
		{`lock file "postmaster.pid" is empty`, right, "", "|| rm -f /data/postmaster.pid'`"},
		{`Sperrdatei >>postmaster.pid<< ist leer`, right, "", "|| rm -f /data/postmaster.pid'`"},
		{`lock file "postmaster.pid" already exists`, right, "77\n", noCure},
		{`lock file "/etc/passwd" is empty`, right, "", noCure},
	} {
		h := fake.New()
		h.PutDir("/data", c.data)
		for _, name := range []string{"/data/postmaster.pid", socket, "/etc/passwd"} {
			h.Put(name, c.lock)
		}
		if got := m.adviseStart(t.Context(), h, []string{c.logged}); !strings.Contains(got.String(), c.want) {
			t.Errorf("%s: %s", c.logged, got)
		}
	}
}
