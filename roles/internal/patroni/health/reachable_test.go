package health

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
)

func TestUnreachableReplicas(t *testing.T) {
	synchronous := healthyScene().withMember("db2", func(m *rest.Member) { m.Role = "sync_standby" })
	nofailover := healthyScene().withMember("db2", func(m *rest.Member) { m.Tags = map[string]any{"nofailover": true} })
	noloadbalance := healthyScene().withMember("db2",
		func(m *rest.Member) { m.Tags = map[string]any{"noloadbalance": true} })
	for name, c := range map[string]struct {
		v                scene
		cut, named, want string
		mayFailOver      bool
	}{
		"the synchronous one":        {v: synchronous, cut: "db2", want: "only a synchronous replica can take over: db2"},
		"and the other one is named": {v: synchronous, cut: "db2", named: "db3", want: "only a synchronous replica"},
		"an asynchronous one":        {v: synchronous, cut: "db3", want: "[db2] <nil>"},
		"one that never takes over":  {v: nofailover, cut: "db2", want: "[db3] <nil>", mayFailOver: true},
		"the only one that could":    {v: nofailover, cut: "db3", want: "there is no replica that could take over: db3"},
		"one without readers":        {v: noloadbalance, cut: "db2", want: "[db3] <nil>"},
		"beside one without readers": {v: noloadbalance, cut: "db3", want: "[db2] <nil>"},
		"the leader that hands over": {v: healthyScene(), cut: "db1", want: "[db2] <nil>", mayFailOver: true},
	} {
		snapshot := c.v.Snapshot
		s := Successor{Named: c.named, Unreachable: map[string][]string{c.cut: {"lb1 (port 8008 does not respond)"}}}
		if got := fmt.Sprintln(s.Choose(snapshot.Clusters["db1"], snapshot)); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %q", name, got, c.want)
		}
		if err := s.RequireAllReachable(snapshot.Clusters["db1"], snapshot); (err == nil) != c.mayFailOver {
			t.Errorf("%s: in a failover: %v", name, err)
		}
	}
}
