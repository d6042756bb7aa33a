package haproxy_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/haproxy"
	"github.com/pgrun/pgrun/roles/internal/published"
	"github.com/pgrun/pgrun/runner"
)

func TestDirectPortBypassesTheMembersPoolers(t *testing.T) {
	for _, c := range []struct {
		section        string
		isPooled, want bool
	}{
		{"", true, true}, {"", false, false}, {"direct_port: 0", true, false}, {"replicas_port: 5004", true, false},
	} {
		cluster := newCluster(c.section, "")
		if c.isPooled {
			cluster = newCluster(c.section, "pooler_port: 6432")
			cluster.Hosts[1].Groups = []string{"postgres", "poolers"}
		}
		view, _ := cluster.View(t, "lb1", "haproxy")
		text, err := cluster.Role(t, "lb1", "haproxy").(*haproxy.Role).Configuration(view)
		if err != nil {
			t.Fatal(err)
		}
		isRouted := strings.Contains(text, "server db1:direct 10.0.0.1:5432 track writes/db1 on-marked-down")
		isClaimed := slices.ContainsFunc(view.Host.Ports(), func(p runner.Port) bool { return p.Key == "direct_port" })
		if isRouted != c.want || isClaimed != c.want {
			t.Errorf("%+v: routed %v, claimed %v", c, isRouted, isClaimed)
		}
		if balancer, _ := published.HAProxyOf(view.Host); c.want && !slices.Contains(balancer.Ports, 5004) {
			t.Errorf("an import would leave the port open: %v", balancer.Ports)
		}
	}
}
