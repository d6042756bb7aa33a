package command

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner/control"
)

// Clients may not reach the network that the members use.
func TestConnectNamesAnAddressOfTheClientsNetwork(t *testing.T) {
	const text = `all:
  vars: {cluster: {networks: [%s]}}
  hosts:
    db1: {ansible_host: 10.0.0.11, address: 10.1.0.11}
    lb1: {ansible_host: 10.0.0.20, address: 10.1.0.20, haproxy: {%s}}
postgres: {hosts: {db1: {}}}
balancers: {hosts: {lb1: {}}}
`
	const both = "bind: [10.1.0.20, 10.0.0.20]"
	for _, c := range []struct{ networks, haproxy, want string }{
		{"10.0.0.0/24", "", "10.0.0.20"},
		{"10.9.0.0/24", "client_networks: [10.0.0.0/24]", "10.0.0.20"},
		{"10.0.0.0/24, 10.1.0.0/24", "", "10.1.0.20"},
		{"10.9.0.0/24", "", "10.1.0.20"},
		{"10.0.0.0/24", both, "10.0.0.20"},
		{"10.9.0.0/24", both + ", client_networks: [10.0.0.0/24]", "10.0.0.20"},
		{"10.0.0.0/8", both, "10.1.0.20"},
		{"10.9.0.0/24", both, "10.1.0.20"},
		{"10.0.0.0/24", "bind: [10.1.0.20]", "10.1.0.20"},
	} {
		path := filepath.Join(t.TempDir(), "inventory.yml")
		if err := os.WriteFile(path, fmt.Appendf(nil, text, c.networks, c.haproxy), 0o600); err != nil {
			t.Fatal(err)
		}
		problems := &config.Problems{}
		inv := inventory.LoadBeside(filepath.Dir(path), []string{path}, nil, problems)
		clusters := control.AccessTo(t.Context(), inv, roles.Registry(), false, problems)
		if err := problems.Err(); err != nil {
			t.Fatal(err)
		}
		writes, reads := formatEndpoints(clusters[0].Writes), formatEndpoints(clusters[0].Reads)
		if writes != c.want+":5000" || reads != c.want+":5001" {
			t.Errorf("%+v: writes %s, reads %s", c, writes, reads)
		}
	}
}
