package keepalived_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/haproxy"
	"github.com/pgrun/pgrun/roles/keepalived"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// newBalancers are lb1, lb2 and so on, each with a section of the role, and the same one of
// HAProxy.
func newBalancers(balancer string, sections ...string) roletest.Cluster {
	c := roletest.Cluster{Name: "orders", Registry: runner.Registry{
		{Name: "cluster", New: cluster.New},
		{Name: "pki", New: pki.New},
		{Name: "keepalived", Group: "balancers", New: keepalived.New, Reads: []string{"haproxy"}},
		{Name: "haproxy", Group: "balancers", New: haproxy.New, Reads: []string{"cluster", "pki"}},
	}}
	for i, section := range sections {
		c.Hosts = append(c.Hosts, roletest.Host{
			Name: fmt.Sprint("lb", i+1), Address: fmt.Sprint("10.0.0.1", i+1), Groups: []string{"balancers"},
			Sections: map[string]string{"keepalived": section, "haproxy": balancer},
		})
	}
	return c
}

const shared = "virtual_ips: [10.0.0.20/24]"

// newMachine returns lb1. It has the extra addresses, and knows the MAC addresses of its responding neighbours.
func newMachine(addresses []string, neighbours map[string]string) *fake.Host {
	h := fake.New()
	h.Offer(fake.Package{Name: "keepalived", Version: "1:2.3.3-1", Units: []string{"keepalived"}, Files: map[string]string{"/usr/sbin/keepalived": ""}})
	h.Say("", "unshare", "--pid", "--fork", "/usr/sbin/keepalived", "--config-test")
	setAddresses(h, addresses...)
	h.Say("[]", "ip", "-json", "neigh")
	for address, mac := range neighbours {
		h.Say(`[{"dst":"`+address+`","dev":"eth0","lladdr":"`+mac+`","state":["REACHABLE"]}]`, "ip", "-json", "neigh", "show", "to", address)
	}
	return h
}

func setAddresses(h *fake.Host, addresses ...string) {
	list := `{"family":"inet","local":"10.0.0.11","prefixlen":24},{"family":"inet6","local":"fd00::11","prefixlen":64}`
	for _, a := range addresses {
		list += `,{"family":"inet","local":"` + a + `","prefixlen":24}`
	}
	h.Say(`[{"ifname":"lo","addr_info":[{"local":"127.0.0.1","prefixlen":8}]},
{"ifname":"eth0","ifindex":2,"addr_info":[`+list+`]},
{"ifname":"eth1","ifindex":3,"addr_info":[{"local":"192.0.2.11","prefixlen":28}]}]`, "ip", "-json", "address")
}

func TestApply(t *testing.T) {
	c, h := newBalancers("", shared, shared, shared), newMachine(nil, nil)
	steps, err := c.Apply(t, "lb1", "keepalived", h, false)
	if err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	roletest.Golden(t, "apply", steps.String())
	if steps, err = c.Apply(t, "lb1", "keepalived", h, false); err != nil || len(steps.Changed()) > 0 {
		t.Errorf("the second run: %v\n%s", err, steps)
	}
}

// An address of another kind than the balancers' own is in no message of VRRP, and one of
// another network goes to the interface that is there.
func TestSeveralAddresses(t *testing.T) {
	section := "virtual_ips: ['fd00::20', 10.0.0.20, 192.0.2.10/28]\nvirtual_router_id: 7\npriority: 9"
	c, h := newBalancers("bind: [10.0.0.11, 10.0.0.20, 192.0.2.10, 'fd00::20']", section), newMachine(nil, nil)
	h.Put("/proc/sys/net/ipv4/ip_nonlocal_bind", "0\n")
	h.Put("/proc/sys/net/ipv6/ip_nonlocal_bind", "0\n")
	if steps, err := c.Apply(t, "lb1", "keepalived", h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	roletest.Golden(t, "several", h.Content("/etc/keepalived/keepalived.conf")+h.Content("/etc/sysctl.d/90-pgrun-keepalived.conf"))
}

func TestValidate(t *testing.T) {
	one := []string{shared, shared}
	for _, c := range []struct {
		balancer string
		sections []string // the last one is looked at
		want     string
	}{
		{"", one, ""},
		{"", []string{"", ""}, ""},
		{"", []string{shared, "virtual_ips: [10.0.0.20/24, 10.0.0.20]"},
			"problem: virtual_ips[1]: 10.0.0.20 is listed twice"},
		{"", []string{shared, "virtual_ips: [10.0.0.11]"}, "problem: virtual_ips[0]: 10.0.0.11 is the address of lb1 itself"},
		{"", []string{shared, "virtual_ips: [127.0.0.2]"}, "problem: virtual_ips[0]: 127.0.0.2 is not an address that " +
			"clients could reach"},
		{"", []string{shared, "virtual_ips: [10.0.0.21]"},
			"problem: virtual_ips: lb2 has 10.0.0.21, but lb1 has 10.0.0.20: set the virtual IPs once"},
		{"", []string{"", shared},
			"problem: virtual_ips: lb1 is not configured with the virtual IPs 10.0.0.20, which all balancers must share"},
		{"", []string{shared}, "warning: virtual_ips: lb1 is the only balancer"},
		{"", []string{shared, shared + "\nvirtual_router_id: 256"}, "problem: virtual_router_id: 256 is out of range"},
		{"", []string{shared, shared + "\nvirtual_router_id: 9"}, "problem: virtual_router_id: is 9 here and 20 on lb1"},
		{"", []string{shared, shared + "\npriority: 255"}, "problem: priority: 255 is out of range"},
		{"", []string{shared, shared + "\npriority: 254"}, "problem: priority: 254 is the priority of lb1 too"},
		{"", []string{shared, shared + "\ninterface: 'a b'"}, `problem: interface: "a b" is not the name`},
		{"bind: [10.0.0.12]", one, "problem: virtual_ips[0]: HAProxy does not listen on 10.0.0.20: add it to haproxy.bind"},
		{"", []string{"virtual_ips: ['fd00::20']", "virtual_ips: ['fd00::20']"},
			"problem: virtual_ips: no virtual IP is in the same"},
		{"bind: ['::']", []string{"virtual_ips: ['fd00::20']", "virtual_ips: ['fd00::20']"},
			"problem: virtual_ips: no virtual IP is in the same address family"},
	} {
		got := strings.Join(newBalancers(c.balancer, c.sections...).Validate(t, fmt.Sprint("lb", len(c.sections)),
			"keepalived").Lines(), "\n")
		if c.want == "" && got != "" || !strings.HasPrefix(got, c.want) {
			t.Errorf("%q, %q: %q, want %q", c.balancer, c.sections, got, c.want)
		}
	}
}

func TestAddressesMayHaveTheLengthOfTheirNetwork(t *testing.T) {
	for text, want := range map[string]string{
		"10.0.0.20": "10.0.0.20", "10.0.0.20/24": "10.0.0.20", "fd00::20/64": "fd00::20", "10.0.0.20/32": "10.0.0.20",
		"10.0.0.0/24": "10.0.0.0/24 is a network", "fe80::1%eth0": `"fe80::1%eth0" is not an IP address`, "lb": `"lb" is not an IP address`,
	} {
		var a config.VirtualIP
		got := a.UnmarshalText([]byte(text))
		if got == nil && a.String() != want || got != nil && !strings.HasPrefix(got.Error(), want) {
			t.Errorf("%s: %v, %v", text, a, got)
		}
	}
}

// A balancer that checks another one through the virtual IP may reach itself instead.
func TestOthersAreAskedAtTheirOwnAddress(t *testing.T) {
	c, h := newBalancers("", shared, shared), newMachine(nil, nil)
	c.Hosts[1].Sections["haproxy"] = "bind: [10.0.0.12, 10.0.0.20]"
	if steps, err := c.Apply(t, "lb1", "keepalived", h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	if text := h.Content("/etc/keepalived/keepalived.conf"); !strings.Contains(text, "10.0.0.12:5000") || strings.Contains(text, "10.0.0.20:5000") {
		t.Errorf("%s", text)
	}
}
