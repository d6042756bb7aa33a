package haproxy_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/haproxy"
	"github.com/pgrun/pgrun/roles/keepalived"
	"github.com/pgrun/pgrun/runner"
)

// The default covers every address at which the inventory promises the balancer.
func TestHAProxyListensOnIPv6(t *testing.T) {
	const both = "*:5000, [::]:5000 v6only, *:7000, [::]:7000 v6only"
	for _, x := range []struct{ address, section, shared, want string }{
		{"10.0.0.101", "", "virtual_ips: [10.0.0.20]", "*:5000, *:7000"},
		{"fd00::14", "", "", both},
		{"fd00::14", "", "virtual_ips: ['fd00::20']", both},
		{"10.0.0.101", "", "virtual_ips: [10.0.0.20, 'fd00::20']", both},
		{"fd00::14", "bind: ['fd00::14']", "", "[fd00::14]:5000, [fd00::14]:7000"},
	} {
		c := newCluster(x.section, "")
		c.Registry = append(c.Registry,
			runner.Entry{Name: "keepalived", Group: "balancers", New: keepalived.New, Reads: []string{"haproxy"}})
		c.Hosts[0].Address, c.Hosts[0].Sections["keepalived"] = x.address, x.shared
		view, _ := c.View(t, "lb1", "haproxy")
		text, err := c.Role(t, "lb1", "haproxy").(*haproxy.Role).Configuration(view)
		if err != nil {
			t.Fatal(err)
		}
		var binds []string
		for _, found := range regexp.MustCompile(`bind (\S+:[57]000.*)`).FindAllStringSubmatch(text, -1) {
			binds = append(binds, found[1])
		}
		if got := strings.Join(binds, ", "); got != x.want {
			t.Errorf("%+v: %s", x, got)
		}
		if got := strings.Join(c.Validate(t, "lb1", "keepalived").Lines(), "\n"); strings.Contains(got, "problem") {
			t.Errorf("%+v: %s", x, got)
		}
	}
}
