package firewall_test

import (
	"context"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner/roletest"
)

const on = "enabled: true"

// newCluster are two database hosts and a balancer with the same section.
func newCluster(section string) roletest.Cluster {
	sections := func(more map[string]string) map[string]string {
		all := map[string]string{"firewall": section, "cluster": "networks: [10.0.0.0/24, 192.0.2.0/24]"}
		for role, text := range more {
			all[role] = text
		}
		return all
	}
	balancer := map[string]string{"haproxy": "statistics_password: a-password-of-16", "keepalived": "virtual_ips: [10.0.0.30]"}
	return roletest.Cluster{
		Name: "orders", Registry: roles.Registry(), Reach: func(context.Context) error { return nil },
		Hosts: []roletest.Host{
			{Name: "db1", Address: "10.0.0.11", Groups: []string{"etcd", "postgres"}, Sections: sections(nil)},
			{Name: "db2", Address: "fd00::12", Groups: []string{"etcd", "postgres"}, Sections: sections(nil)},
			{Name: "lb1", Address: "10.1.0.21", Groups: []string{"balancers"}, Sections: sections(balancer)},
			{Name: "lb2", Address: "10.1.0.22", Groups: []string{"balancers"}, Sections: sections(balancer)},
		},
	}
}

// kernel has the table of a fake host. It lists rules in its own way, as nftables does.
type kernel struct{ table string }

// newMachine is a host to which an operator came by SSH, from 203.0.113.5 to port 2222.
func newMachine() (*fake.Host, *kernel) {
	h, k := fake.New(), &kernel{}
	h.Offer(fake.Package{Name: "nftables", Version: "1.1.3-1", Units: []string{"nftables"}})
	h.Put("/proc/self/environ", "HOME=/root\x00")
	h.Put("/proc/self/status", "Name:\tpgrun\nPid:\t900\nPPid:\t800\n")
	h.Put("/proc/800/environ", "SHELL=/bin/sh\x00SSH_CONNECTION=203.0.113.5 50000 10.0.0.11 2222\x00")
	h.Say("port 22\nlistenaddress [::]:22\nlistenaddress 0.0.0.0:22\n", "sshd", "-T")
	h.Answer(func(c modules.Command) (string, error) {
		if c.Argv[1] == "--stateless" {
			if k.table == "" {
				return "", fake.Exit(1, "Error: No such file or directory\nlist table inet pgrun\n")
			}
			return k.table, nil
		}
		k.load(string(c.Stdin))
		return "", nil
	}, "nft")
	h.Answer(func(c modules.Command) (string, error) {
		k.load(h.Content(c.Argv[2]))
		return "", nil
	}, "/usr/sbin/nft")
	h.Answer(func(modules.Command) (string, error) {
		h.SetUnit(modules.Unit{Name: "pgrun-firewall-undo.timer", ActiveState: "active", UnitFileState: "transient"})
		return "", nil
	}, "systemd-run")
	return h, k
}

// load keeps the lines that say something, after the table was deleted.
func (k *kernel) load(text string) {
	_, rest, _ := strings.Cut(text, "delete table inet pgrun\n")
	k.table = ""
	for line := range strings.Lines(rest) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
			k.table += line + "\n"
		}
	}
}

func applyRole(t *testing.T, c roletest.Cluster, h *fake.Host) (*roletest.Steps, error) {
	t.Helper()
	return c.Apply(t, "db1", "firewall", h, false)
}

func runAction(t *testing.T, c roletest.Cluster, h *fake.Host, action string, check bool) (*roletest.Steps, error) {
	t.Helper()
	target, steps := c.Target(t, "db1", "firewall", h, check)
	return steps, c.Action(t, "db1", "firewall", action).Do(t.Context(), target)
}
