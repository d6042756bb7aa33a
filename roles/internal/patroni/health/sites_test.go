package health

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
)

func TestGateRequiresAReplicaAtAnotherSite(t *testing.T) {
	standby := func(m *rest.Member) { m.Role = "quorum_standby" }
	near := func() scene { return healthyScene().withMember("db2", standby) }
	two := Sites{"db1": "a", "db2": "a", "db3": "b"}
	down := near().withMember("db3", func(m *rest.Member) { m.State = "stopped" }).
		withNode("db1", func(n *rest.Node) { n.Senders = n.Senders[:1] })
	for _, c := range []struct {
		name         string
		v            scene
		sites        Sites
		spared, want string
	}{
		{"not asked for", near(), nil, "", ""},
		{"only near", near(), two, "", "commits do not wait for any replica outside the site a, such as db3: wait"},
		{"both", near().withMember("db3", standby), two, "", ""},
		{"a restart may repair the far one", down, two, "db3", ""},
	} {
		g := Gate{Members: []string{"db1", "db2", "db3"}, Synchronous: true, Sites: c.sites, Spared: c.spared}
		got := strings.Join(g.Refusals(c.v.Snapshot), "; ")
		if !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}
