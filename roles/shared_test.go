package roles_test

import (
	"testing"

	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/roles/internal/patroni/probe"
	"github.com/pgrun/pgrun/runner/roletest"
)

// An address that balancers share is tried as clients use it, beside each balancer's own.
func TestWritesGoThroughASharedAddress(t *testing.T) {
	c := roletest.Cluster{Registry: roles.Registry(), Hosts: []roletest.Host{{Name: "db1", Address: "10.0.0.11", Groups: []string{"etcd", "postgres"}}}}
	for _, n := range []string{"1", "2"} {
		c.Hosts = append(c.Hosts, roletest.Host{
			Name: "lb" + n, Address: "10.0.0.2" + n, Groups: []string{"balancers"},
			Sections: map[string]string{"keepalived": "virtual_ips: [10.0.0.30/24]", "haproxy": "writes_port: 6000"},
		})
	}
	view, _ := c.View(t, "db1", "patroni")
	for _, a := range []struct {
		without []string
		want    string
	}{
		{nil, "lb1=10.0.0.21:6000 10.0.0.30=10.0.0.30:6000 lb2=10.0.0.22:6000 "},
		{[]string{"lb1"}, "lb2=10.0.0.22:6000 10.0.0.30=10.0.0.30:6000 "},
		{[]string{"lb1", "lb2"}, ""},
	} {
		var got string
		for _, e := range probe.Endpoints(view, a.without...) {
			got += e.Name + "=" + e.Hosts + ":" + e.Ports + " "
		}
		if got != a.want {
			t.Errorf("without %v: %s, want %s", a.without, got, a.want)
		}
	}
}
