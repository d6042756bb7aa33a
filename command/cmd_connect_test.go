package command

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
)

func formatEndpoints(endpoints []runner.Door) string {
	var list []string
	for _, e := range endpoints {
		list = append(list, netip.AddrPortFrom(e.Address, uint16(e.Port)).String())
	}
	return strings.Join(list, ",")
}

// Clients connect through the balancers if there are any, and otherwise directly to the servers.
func TestAccess(t *testing.T) {
	const start = `all:
  vars:
    cluster: {networks: [10.0.0.0/24]}
    postgres:
      roles: [{name: people, nologin: true}, {name: reader, password: !file reader}, {name: app, password: !file app}]
      databases: [{name: shop, owner: app}]
  hosts: {db1: {ansible_host: 10.0.0.11}, db2: {ansible_host: 10.0.0.12},
    lb1: {ansible_host: 10.0.0.21}, lb2: {ansible_host: 10.0.0.22}}
  children:
    postgres: {hosts: {"db[1:2]": {}}}
`
	for _, c := range []struct{ balancers, writes, reads string }{
		{"", "10.0.0.11:5432,10.0.0.12:5432", "10.0.0.11:5432,10.0.0.12:5432"},
		{"    balancers: {hosts: {\"lb[1:2]\": {}}}\n", "10.0.0.21:5000,10.0.0.22:5000", "10.0.0.21:5001,10.0.0.22:5001"},
	} {
		dir := t.TempDir()
		for name, text := range map[string]string{"inventory.yml": start + c.balancers,
			"reader": "only-reads", "app": "correct-horse"} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		problems := &config.Problems{}
		inv := inventory.LoadBeside(dir, []string{filepath.Join(dir, "inventory.yml")}, nil, problems)
		clusters := control.AccessTo(context.Background(), inv, roles.Registry(), true, problems)
		if err := problems.Err(); err != nil || len(clusters) != 1 {
			t.Fatalf("%v, %d clusters", err, len(clusters))
		}
		login, ok := clusters[0].Login("")
		if !ok || login.Role != "app" || login.Database != "shop" || login.Password.Reveal() != "correct-horse" {
			t.Errorf("login %+v", login)
		}
		if _, ok := clusters[0].Login("people"); ok {
			t.Error("a role that cannot log in is a login")
		}
		if w, r := formatEndpoints(clusters[0].Writes),
			formatEndpoints(clusters[0].Reads); w != c.writes || r != c.reads {
			t.Errorf("writes %s, reads %s", w, r)
		}
	}
}

// An invalid value is reported with its position, however other roles handle it.
func TestInvalidAddress(t *testing.T) {
	path := filepath.Join(t.TempDir(), "inventory.yml")
	text := "all:\n  hosts: {lb1: {ansible_host: 10.0.0.21}}\n" +
		"  children: {balancers: {hosts: {lb1: {}}, vars: {keepalived: {virtual_ips: [10.0.0.300]}}}}\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	problems := &config.Problems{}
	inv := inventory.LoadBeside(filepath.Dir(path), []string{path}, nil, problems)
	control.AccessTo(t.Context(), inv, roles.Registry(), false, problems)
	if err := problems.Err(); err == nil || !strings.Contains(err.Error(), `"10.0.0.300" is not an IP address`) {
		t.Error(err)
	}
}

func TestChooseCluster(t *testing.T) {
	two := []control.Access{{Cluster: "shop"}, {Cluster: "stock"}}
	for name, want := range map[string]string{"": "shop, stock", "stok": `did you mean "stock"`} {
		if _, err := chooseCluster(two, name); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", name, err)
		}
	}
	if a, err := chooseCluster(two[:1], ""); err != nil || a.Cluster != "shop" {
		t.Errorf("the only one: %+v, %v", a, err)
	}
}
