package patroni_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/census/censustest"
	"github.com/pgrun/pgrun/runner"
)

func TestRollingUpgradeRefusesPackageThatDropsNeededLibrary(t *testing.T) {
	const (
		name    = "postgresql-17-timescaledb"
		libdir  = "/usr/lib/postgresql/17/lib/"
		listing = "-rw-r--r-- root/root 1 2026-01-01 00:00 ." + libdir
		onlyNew = listing + "timescaledb-2.20.so\n"
	)
	for _, x := range []struct {
		name, library, contents string
		refused                 bool
	}{
		{"the library is dropped", "$libdir/timescaledb-2.19", onlyNew, true},
		{"it is kept", "$libdir/timescaledb-2.19", onlyNew + listing + "timescaledb-2.19.so\n", false},
		{"no database needs it", "$libdir/vector", onlyNew, false},
	} {
		t.Run(x.name, func(t *testing.T) {
			m, c := newMachine(t, "db1"), threeMembers(map[string]string{"postgres": "packages: [" + name + "]"})
			m.Offer(fake.Package{Name: name, Version: "2.19-1"})
			apply(t, c, "db2", m, false)
			m.Offer(fake.Package{Name: name, Version: "2.20-1"})
			m.Say("/.\n"+libdir+"timescaledb-2.19.so\n", "dpkg-query", "--listfiles", name)
			m.Say(x.contents, "dpkg-deb", "--contents")
			server := &census.Census{Databases: []census.Database{
				{Name: "app", AllowsConnections: true, Content: census.Content{Libraries: []string{x.library}}},
			}}
			m.Answer(func(psql modules.Command) (string, error) {
				stdout, _ := censustest.Answer(server, psql)
				return stdout, nil
			}, "/usr/lib/postgresql/17/bin/psql")
			target, steps := c.Target(t, "db2", "patroni", m, false)
			err := c.Action(t, "db2", "patroni", "download").Do(t.Context(), target)
			if !x.refused {
				if err != nil {
					t.Fatalf("%v\n%s", err, steps)
				}
				return
			}
			if !runner.IsRefused(err) || !strings.Contains(err.Error(), libdir+"timescaledb-2.19.so") {
				t.Errorf("%v\n%s", err, steps)
			}
		})
	}
}
