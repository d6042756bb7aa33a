package scaffold

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
	"github.com/pgrun/pgrun/inventory"
)

// Each of the user's values replaces the example's value everywhere.
func TestNewClusterHasTheUsersValues(t *testing.T) {
	for _, name := range Topologies() {
		t.Run(name, func(t *testing.T) {
			example, err := openTopology(name)
			if err != nil {
				t.Fatal(err)
			}
			wanted := Cluster{Topology: name, User: "me", Networks: "172.16.0.0/12,fd00::/8", Name: "orders"}
			if example.shared != "" {
				wanted.Address = "192.168.7.100"
			}
			var entries []string
			for i := range example.hosts {
				entries = append(entries, fmt.Sprintf("h%d=192.168.7.%d", i, i+1))
			}
			wanted.Hosts = strings.Join(entries, ",")
			text, err := wanted.Inventory("orders.yml")
			if err != nil {
				t.Fatal(err)
			}
			if strings.Contains(string(text), "10.0.0.") || strings.Contains(string(text), "pgrun init") ||
				!strings.Contains(string(text), "-i orders.yml ") {
				t.Errorf("something of the example is left:\n%s", text)
			}
			if strings.Count(string(text), wanted.Address) < 1 {
				t.Errorf("the balancers do not share %s:\n%s", wanted.Address, text)
			}
			problems := &config.Problems{}
			hosts := inventory.Parse("orders.yml", text, problems).Hosts
			if err := problems.Err(); err != nil || len(hosts) != len(entries) {
				t.Fatalf("%d hosts: %v", len(hosts), err)
			}
			for i, h := range hosts {
				_, address := yamlnode.Get(h.Vars, "ansible_host")
				_, user := yamlnode.Get(h.Vars, "ansible_user")
				_, cluster := yamlnode.Get(h.Section("cluster"), "name")
				_, networks := yamlnode.Get(h.Section("cluster"), "networks")
				got := fmt.Sprintf("%s=%s %s %s %s", h.Name, address.Value, user.Value, cluster.Value, networks.Content[1].Value)
				if want := entries[i] + " me orders fd00::/8"; got != want || !slices.Equal(h.Groups, example.groups[i]) {
					t.Errorf("got %s %v, want %s %v", got, h.Groups, want, example.groups[i])
				}
			}
		})
	}
}

func TestNetworksOfHosts(t *testing.T) {
	for list, want := range map[string]string{
		"10.0.1.1,10.0.1.2,10.0.2.1":  "10.0.1.0/24, 10.0.2.0/24",
		"fd00::1,fd00::2,fd00::3":     "fd00::/64",
		"10.0.1.1,192.0.2.1,8.8.8.8":  "10.0.1.0/24",
		"192.0.2.1,192.0.2.2,8.8.8.8": "",
	} {
		example, err := openTopology("bare-minimum")
		if err != nil {
			t.Fatal(err)
		}
		hosts, err := example.assignHosts(list)
		if got := networksOf(hosts); err != nil || got != want {
			t.Errorf("%s: got %q, %v", list, got, err)
		}
	}
}
