package control

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
)

// shared has two clusters, and a host that another tool manages.
const shared = `
all:
  hosts:
    db1: {ansible_host: 10.0.0.1, cluster: {name: orders}}
    db2: {ansible_host: 10.0.0.2, cluster: {name: orders}}
    st1: {ansible_host: 10.0.1.1, cluster: {name: stock}}
    win1: {ansible_connection: winrm, cluster: {name: orders}}
  children:
    servers: {hosts: {db1: {}, db2: {}, st1: {}}}
    orders: {hosts: {db1: {}, db2: {}}}
    stock: {hosts: {st1: {}}}
    windows: {hosts: {win1: {}}}
`

// besideInventory writes files beside the inventory, and reads it again.
func besideInventory(t *testing.T, o *Options, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(filepath.Dir(o.Inventory.Paths[0]), name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	o.Inventory = inventory.Load(o.Inventory.Paths, nil, o.Problems)
}

// Only hosts of the run, and those of their clusters, can stop it.
func TestProblemsOfHostsThatTheRunIsNotAbout(t *testing.T) {
	const encrypted = "$ANSIBLE_VAULT;1.1;AES256\n6162\n"
	for _, c := range []struct{ name, limit, file, text, want string }{
		{"another kind of host", "", "group_vars/windows.yml", encrypted, ""},
		{"its own variables", "", "host_vars/win1/vault.yml", encrypted, ""},
		{"another cluster", "orders", "group_vars/stock.yml", encrypted, ""},
		{"another cluster in the run", "", "group_vars/stock.yml", encrypted, "encrypted by ansible-vault"},
		{"a typo elsewhere", "orders", "group_vars/stock.yml", "thingg: {size: 1}\n", ""},
		{"a wrong section elsewhere", "orders", "host_vars/st1.yml", "thing: {sise: 1}\n", ""},
		{"the run's cluster", "db1", "host_vars/db2.yml", "thing: {sise: 1}\n", `unknown key "sise"`},
		{"the run's cluster, encrypted", "db1", "host_vars/db2.yml", encrypted, "encrypted by ansible-vault"},
		{"a group of all", "db1", "group_vars/all.yml", encrypted, "encrypted by ansible-vault"},
		{"the same address", "db1", "host_vars/win1.yml", "address: 10.0.0.1\n", ""},
	} {
		l := newLab(t)
		plan, err := l.prepare(shared, onePlay, func(o *Options) {
			builtIn(l, c.limit)(o)
			besideInventory(t, o, map[string]string{c.file: c.text})
		})
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %v, want %q", c.name, err, c.want)
		}
		if err == nil && len(plan.fleet.clusters["orders"][""]) != 2 {
			t.Errorf("%s: members of the cluster are %v", c.name, plan.fleet.clusters["orders"][""])
		}
	}
}

// A host's problems are reported if a playbook names the host.
func TestProblemsOfAHostThatAPlaybookNames(t *testing.T) {
	l := newLab(t)
	l.more = runner.Registry{{Name: "server", Group: "servers", New: func() runner.Role { return &server{l.self} }}}
	_, problems := l.run(shared, "- {hosts: windows, roles: [thing]}\n", nil)
	if !strings.Contains(problems, "pgrun reaches hosts over SSH") || !strings.Contains(problems, "win1 has no address") {
		t.Error(problems)
	}
}
