//go:build integration

package gate

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// validInventory is valid, but nothing listens at its address, so any attempt to connect results in exit 3.
const validInventory = `all:
  vars:
    ansible_user: admin
    cluster: {name: bad, postgres_version: 17, networks: [127.0.0.0/8]}
    apt_repo: {source: distribution}
  children: {etcd: {hosts: {one: {}}}}
  hosts:
    one: {ansible_host: 127.0.0.1, ansible_port: 1}
`

// yamlBomb returns a kilobyte of YAML whose aliases expand to gigabytes.
func yamlBomb() string {
	text := "a0: &a0 [x,x,x,x,x,x,x,x,x,x]\n"
	for i := 1; i < 10; i++ {
		text += fmt.Sprintf("a%d: &a%d [%s]\n", i, i, strings.TrimSuffix(strings.Repeat(fmt.Sprintf("*a%d,", i-1), 10), ","))
	}
	return "all: {vars: {custom: {" + strings.ReplaceAll(strings.TrimSpace(text), "\n", ", ") + "}}}\n"
}

// TestBadInput checks errors that are detected before any host is contacted. Each must result in exit 4 and a message
// that locates the error.
func TestBadInput(t *testing.T) {
	cases := []struct {
		name, inventory, playbook string
		args                      []string
		says                      string
	}{
		{name: "unknown key", inventory: strings.Replace(validInventory, "networks", "netwroks", 1),
			says: `did you mean "networks"`},
		{name: "unknown section", inventory: strings.Replace(validInventory, "apt_repo", "apt_rep", 1), says: "apt_rep"},
		{name: "wrong type", inventory: strings.Replace(validInventory, "postgres_version: 17", "postgres_version: [many]",
			1), says: "postgres_version"},
		{name: "duplicate key", inventory: validInventory + "    one: {ansible_host: 127.0.0.2}\n", says: "one"},
		{name: "two hosts with one address", inventory: strings.Replace(validInventory, "{one: {}}", "{one: {}, two: {}}",
			1) + "    two: {ansible_host: 127.0.0.1, ansible_port: 2}\n", says: "127.0.0.1"},
		{name: "not YAML", inventory: "all: {hosts: [\n", says: "inventory.yml"},
		{name: "a list on top", inventory: "- all\n", says: "inventory.yml"},
		{name: "empty inventory", inventory: "", says: "inventory.yml"},
		{name: "YAML bomb", inventory: yamlBomb(), says: "inventory.yml"},
		{name: "missing secret file", inventory: strings.Replace(validInventory, "children: {",
			"children: {postgres: {hosts: {one: {patroni: {superuser_password: !file nowhere}}}}, ", 1), says: "nowhere"},
		{name: "no hosts after limit", inventory: validInventory, args: []string{"--limit", "all:!one"}, says: "limit"},
		{name: "unknown host in limit", inventory: validInventory, args: []string{"-l", "tow"}, says: "tow"},
		{name: "unknown tag", inventory: validInventory, args: []string{"--tags", "nosuch"}, says: "nosuch"},
		{name: "unknown flag", inventory: validInventory, args: []string{"--nosuch"}, says: "nosuch"},
		{name: "unknown role", inventory: validInventory, playbook: "- hosts: all\n  roles: [patrony]\n", says: "patrony"},
		{name: "unknown action", inventory: validInventory, playbook: "- hosts: all\n  roles: [{role: etcd, action: " +
			"explode}]\n", says: "explode"},
		{name: "unknown play key", inventory: validInventory, playbook: "- hosts: all\n  rolls: [os]\n", says: "rolls"},
		{name: "empty playbook", inventory: validInventory, playbook: " ", says: "play.yml"},
		{name: "a value with a newline", inventory: strings.Replace(validInventory, "name: bad", `name: "bad\n$(reboot)"`, 1),
			says: "name"},
		{name: "a value with a leading dash", inventory: strings.Replace(validInventory, "name: bad", `name: "-rf"`, 1),
			says: "name"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			dir, playbook := t.TempDir(), "site.yml"
			harness.WriteFile(t, filepath.Join(dir, "inventory.yml"), c.inventory)
			if c.playbook != "" {
				playbook = filepath.Join(dir, "play.yml")
				harness.WriteFile(t, playbook, c.playbook)
			}
			r := harness.Run(t, append([]string{playbook, "-i", filepath.Join(dir, "inventory.yml")}, c.args...)...)
			r.Want(t, harness.ExitBadInput).WantOutput(t, c.says)
		})
	}
}

// TestBadFiles passes paths that are missing or of the wrong type.
func TestBadFiles(t *testing.T) {
	dir := t.TempDir()
	inventory := filepath.Join(dir, "inventory.yml")
	harness.WriteFile(t, inventory, validInventory)
	cases := map[string][]string{
		"no such inventory":         {"site.yml", "-i", filepath.Join(dir, "nowhere.yml")},
		"no such playbook":          {"nowhere.yml", "-i", inventory},
		"a directory as playbook":   {dir, "-i", inventory},
		"no such private key":       {"site.yml", "-i", inventory, "--private-key", filepath.Join(dir, "nokey")},
		"two playbooks, one absent": {"site.yml", "nowhere.yml", "-i", inventory},
	}
	for name, args := range cases {
		t.Run(name, func(t *testing.T) { harness.Run(t, args...).Want(t, harness.ExitBadInput) })
	}
}

// TestUnreachable connects to a closed port.
func TestUnreachable(t *testing.T) {
	t.Parallel()
	inventory := filepath.Join(t.TempDir(), "inventory.yml")
	harness.WriteFile(t, inventory, validInventory)
	r := harness.Run(t, "site.yml", "-i", inventory).Want(t, harness.ExitUnreachable).WantOutput(t, "127.0.0.1")
	harness.LogIfSlow(t, "detecting an unreachable host", r.Took, 30*time.Second)
}
