package patroni_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/haproxy"
	"github.com/pgrun/pgrun/roles/pgbouncer"
	"github.com/pgrun/pgrun/runner"
)

// The leader must not change the poolers' password while one of them is left out.
func TestAnotherPasswordOfPoolersThatAreLeftOut(t *testing.T) {
	const other = `"SCRAM-SHA-256$4096:c2FsdA==$AAAA:AAAA"`
	for name, x := range map[string]struct {
		stored  string
		left    []string
		leader  string
		refused bool
	}{
		"another password":      {other, []string{"lb1"}, "db1", true},
		"nobody is left out":    {other, nil, "db1", false},
		"a database host is":    {other, []string{"db2"}, "db1", false},
		"another host leads":    {other, []string{"lb1"}, "db2", false},
		"the role is not there": {`""`, []string{"lb1"}, "db1", false},
	} {
		c := threeMembers(nil)
		c.LeftOut = x.left
		c.Registry[3].Reads = append(c.Registry[3].Reads, "pgbouncer")
		c.Registry = append(c.Registry, runner.Entry{Name: "haproxy", Group: "balancers", New: haproxy.New, Reads: []string{"cluster", "pki"}},
			runner.Entry{Name: "pgbouncer", Group: "poolers", Reads: []string{"cluster", "haproxy", "pki", "postgres"}, New: func() runner.Role {
				r := pgbouncer.New().(*pgbouncer.Role)
				r.Password = config.NewSecret("0123456789abcdef")
				return r
			}})
		c.Hosts[3].Groups = append(c.Hosts[3].Groups, "poolers")
		h := fake.New()
		newStore().serve(&machine{Host: h})
		h.Serve("GET", "http://10.0.0.11:8008/cluster", 200, `{"members":[{"name":"`+x.leader+`","role":"leader","state":"running"}]}`)
		h.Say(x.stored, "/usr/lib/postgresql/17/bin/psql")
		target, _ := c.Target(t, "db1", "patroni", h, false)
		err := c.Action(t, "db1", "patroni", "check").Do(t.Context(), target)
		if refused := err != nil && runner.IsRefused(err) &&
			strings.Contains(err.Error(), "--limit excludes lb1"); refused != x.refused || err != nil && !refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}
