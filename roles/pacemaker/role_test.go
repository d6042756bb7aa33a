package pacemaker_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/haproxy"
	"github.com/pgrun/pgrun/roles/keepalived"
	"github.com/pgrun/pgrun/roles/pacemaker"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// newBalancers are lb1, lb2 and so on, each with a section of the role.
func newBalancers(sections ...string) roletest.Cluster {
	c := roletest.Cluster{Name: "orders", Registry: runner.Registry{
		{Name: "cluster", New: cluster.New},
		{Name: "pki", New: pki.New},
		{Name: "keepalived", Group: "balancers", New: keepalived.New, Reads: []string{"haproxy"}},
		{Name: "pacemaker", Group: "balancers", New: pacemaker.New, Reads: []string{"haproxy"}},
		{Name: "haproxy", Group: "balancers", New: haproxy.New, Reads: []string{"cluster", "pki"}},
	}}
	for i, section := range sections {
		c.Hosts = append(c.Hosts, roletest.Host{
			Name: fmt.Sprint("lb", i+1), Address: fmt.Sprint("10.0.0.1", i+1), Groups: []string{"balancers"},
			Sections: map[string]string{"pacemaker": section},
		})
	}
	return c
}

const (
	address  = "virtual_ips: [10.0.0.20]\nsecret: a secret of the balancers\n"
	unfenced = address + "i_accept_split_brain: true\n"
	fenced   = address + "fencing: {agent: fence_ipmilan, options: {ip: 10.0.9.21}, secrets: {password: of the board}}\n"
)

// newMachine is lb1, which has the further addresses.
func newMachine(addresses ...string) *fake.Host {
	h := fake.New()
	for _, name := range []string{"pacemaker-cli-utils", "resource-agents", "pcs", "fence-agents"} {
		h.Offer(fake.Package{Name: name, Version: "1"})
	}
	h.Offer(
		fake.Package{Name: "pacemaker", Version: "3.0.0-2", Units: []string{"pacemaker"}},
		fake.Package{Name: "corosync", Version: "3.1.9-2", Units: []string{"corosync"}, Files: map[string]string{"/usr/sbin/corosync": ""}},
	)
	h.Say("", "/usr/sbin/corosync", "-t", "-c")
	h.Say("[]", "ip", "-json", "neigh")
	setAddresses(h, addresses...)
	return h
}

func setAddresses(h *fake.Host, addresses ...string) {
	list := `{"local":"10.0.0.11","prefixlen":24}`
	for _, a := range addresses {
		list += `,{"local":"` + a + `","prefixlen":24}`
	}
	h.Say(`[{"ifname":"eth0","addr_info":[`+list+`]}]`, "ip", "-json", "address")
}

func TestApply(t *testing.T) {
	c, h := newBalancers(unfenced, unfenced, unfenced), newMachine()
	steps, err := c.Apply(t, "lb1", "pacemaker", h, false)
	if err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	roletest.Golden(t, "apply", steps.String())
	if steps, err = c.Apply(t, "lb1", "pacemaker", h, false); err != nil || len(steps.Changed()) > 0 {
		t.Errorf("the second run: %v\n%s", err, steps)
	}
}

// All members of a cluster have the same key, and different clusters have different keys.
func TestTheKeyIsPerCluster(t *testing.T) {
	keys := map[string]string{}
	for _, host := range []string{"lb1", "lb2"} {
		for _, name := range []string{"orders", "parts"} {
			c, h := newBalancers(unfenced, unfenced, unfenced), newMachine()
			c.Name = name
			if steps, err := c.Apply(t, host, "pacemaker", h, false); err != nil {
				t.Fatalf("%v\n%s", err, steps)
			}
			keys[host+" "+name] = h.Content("/etc/corosync/authkey")
		}
	}
	if keys["lb1 orders"] != keys["lb2 orders"] || keys["lb1 orders"] == keys["lb1 parts"] || len(keys["lb1 orders"]) < 128 {
		t.Errorf("%q", keys)
	}
}

func TestValidate(t *testing.T) {
	three := func(last string) []string { return []string{unfenced, unfenced, last} }
	for _, c := range []struct {
		sections []string // the last one is looked at
		want     string
	}{
		{three(unfenced), ""},
		{[]string{fenced, fenced, fenced}, ""},
		{[]string{"", "", ""}, ""},
		{[]string{unfenced, unfenced}, "problem: virtual_ips: 2 balancers are too few, since no majority is left when one " +
			"fails: use 3 or more, or choose keepalived"},
		{three(address), "problem: fencing: is missing: without fencing, a balancer that hangs and recovers"},
		{three(fenced), "problem: fencing: only one of lb1 and lb3 has a fencing device"},
		{[]string{fenced, fenced, fenced + "i_accept_split_brain: true"},
			"problem: i_accept_split_brain: is true, but a fencing device is configured"},
		{[]string{fenced, fenced, strings.Replace(fenced, "fence_ipmilan", "ipmilan", 1)},
			`problem: fencing.agent: "ipmilan" is not a fence agent`},
		{[]string{fenced, fenced, strings.Replace(fenced, "{ip:", "{password: x, ip:", 1)},
			`problem: fencing.secrets: "password" is also set in fencing.options`},
		{[]string{fenced, fenced, strings.Replace(fenced, "{ip:", "{ipmitool_path: /tmp/x, ip:", 1)}, `problem: fencing.options: ipmitool_path can name a program, which root would run`},
		{[]string{fenced, fenced, strings.Replace(fenced, "{ip:", "{api_path: /api, ip:", 1)}, ""},
		{[]string{fenced, fenced, strings.Replace(fenced, "{password:", "{password_script:", 1)}, `problem: fencing.secrets: password_script can name a program`},
		{three(strings.Replace(unfenced, "secret: a secret of the balancers", "", 1)), "problem: secret: is missing"},
		{three(strings.Replace(unfenced, "[10.0.0.20]", "[10.0.0.20, 10.0.0.20]", 1)),
			"problem: virtual_ips[1]: 10.0.0.20 is listed twice"},
		{three(strings.Replace(unfenced, "10.0.0.20", "10.0.0.12", 1)), "problem: virtual_ips[0]: 10.0.0.12 is the address of lb2 itself"},
		{three(unfenced + "interface: eth1"), `problem: interface: is "eth1" here and "" on lb1`},
	} {
		got := strings.Join(newBalancers(c.sections...).Validate(t, fmt.Sprint("lb", len(c.sections)), "pacemaker").Lines(),
			"\n")
		if c.want == "" && got != "" || !strings.HasPrefix(got, c.want) {
			t.Errorf("%q: %q, want %q", c.sections, got, c.want)
		}
	}
}

func TestOnlyOneRoleMovesTheAddresses(t *testing.T) {
	c := newBalancers(unfenced, unfenced, unfenced)
	for i := range c.Hosts {
		c.Hosts[i].Sections["keepalived"] = "virtual_ips: [10.0.0.20]"
	}
	got := strings.Join(c.Validate(t, "lb1", "pacemaker").Lines(), "\n")
	if want := "problem: virtual_ips: keepalived.virtual_ips is set for lb1 too, but only one service can " +
		"manage the virtual IPs"; !strings.HasPrefix(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestAShortSecretIsRefused(t *testing.T) {
	c := newBalancers(strings.Replace(unfenced, "a secret of the balancers", "short", 1))
	view, problems := c.View(t, "lb1", "pacemaker")
	c.Role(t, "lb1", "pacemaker").(*pacemaker.Role).ValidateSecrets(view)
	if got := strings.Join(problems.Lines(), "\n"); !strings.HasPrefix(got, "problem: secret: has 5 bytes and needs at least 16") {
		t.Errorf("%q", got)
	}
}
