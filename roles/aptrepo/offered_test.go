package aptrepo_test

import (
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
)

const readsPGDG = "Types: deb\nURIs: https://apt.postgresql.org/pub/repos/apt\nSuites: trixie-pgdg\nComponents: main\n"

func TestOldPgBouncerIsRefusedInTheChecks(t *testing.T) {
	const mirror = "{source: mirror, uris: [https://apt.test/]}"
	for name, x := range map[string]struct{ source, sources, installed, offered, want string }{
		"offered":           {source: "source: distribution", offered: "1.18.0-1", want: "offers PgBouncer 1.18"},
		"new enough":        {source: "source: distribution", offered: "1.21.0-1"},
		"no lists":          {source: "source: distribution"},
		"PGDG is to come":   {offered: "1.18.0-1"},
		"a mirror to come":  {source: mirror, sources: readsPGDG, offered: "1.18.0-1"},
		"old lists of PGDG": {sources: readsPGDG, offered: "1.18.0-1", want: "apt-get update"},
		"installed":         {installed: "1.18.0-1", offered: "1.26.1-1", want: "held-packages pgbouncer`"},
	} {
		t.Run(name, func(t *testing.T) {
			c, h := singleHost("balancers", x.source), fake.New()
			c.Hosts[0].Groups = append(c.Hosts[0].Groups, "poolers")
			if x.sources != "" {
				h.Put("/etc/apt/sources.list.d/pgrun.sources", x.sources)
			}
			if x.installed != "" {
				h.Install(fake.Package{Name: "pgbouncer", Version: x.installed})
			}
			if x.offered != "" {
				h.Offer(fake.Package{Name: "pgbouncer", Version: x.offered})
			}
			if err := runChecks(t, c, h); x.want != "" {
				wantRefusal(t, err, x.want)
			} else if err != nil {
				t.Error(err)
			}
		})
	}
}
