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

// sound is an inventory with nothing wrong in it, except that nobody listens there: a host that was contacted shows as exit 3.
const sound = `all:
  vars:
    ansible_user: admin
    cluster: {name: bad, postgres_version: 17, networks: [127.0.0.0/8]}
    apt_repo: {source: distribution}
  children: {etcd: {hosts: {one: {}}}}
  hosts:
    one: {ansible_host: 127.0.0.1, ansible_port: 1}
`

// bomb is a kilobyte that would be gigabytes.
func bomb() string {
	text := "a0: &a0 [x,x,x,x,x,x,x,x,x,x]\n"
	for i := 1; i < 10; i++ {
		text += fmt.Sprintf("a%d: &a%d [%s]\n", i, i, strings.TrimSuffix(strings.Repeat(fmt.Sprintf("*a%d,", i-1), 10), ","))
	}
	return "all: {vars: {custom: {" + strings.ReplaceAll(strings.TrimSpace(text), "\n", ", ") + "}}}\n"
}

// TestBadInput gives what is wrong before any host is contacted: exit 4, and a message that names the place.
func TestBadInput(t *testing.T) {
	cases := []struct {
		name, inventory, playbook string
		args                      []string
		says                      string
	}{
		{name: "unknown key", inventory: strings.Replace(sound, "networks", "netwroks", 1), says: `did you mean "networks"`},
		{name: "unknown section", inventory: strings.Replace(sound, "apt_repo", "apt_rep", 1), says: "apt_rep"},
		{name: "wrong type", inventory: strings.Replace(sound, "postgres_version: 17", "postgres_version: [many]", 1), says: "postgres_version"},
		{name: "duplicate key", inventory: sound + "    one: {ansible_host: 127.0.0.2}\n", says: "one"},
		{name: "two hosts with one address", inventory: strings.Replace(sound, "{one: {}}", "{one: {}, two: {}}", 1) + "    two: {ansible_host: 127.0.0.1, ansible_port: 2}\n", says: "127.0.0.1"},
		{name: "not YAML", inventory: "all: {hosts: [\n", says: "inventory.yml"},
		{name: "a list on top", inventory: "- all\n", says: "inventory.yml"},
		{name: "empty inventory", inventory: "", says: "inventory.yml"},
		{name: "YAML bomb", inventory: bomb(), says: "inventory.yml"},
		{name: "missing secret file", inventory: strings.Replace(sound, "children: {", "children: {postgres: {hosts: {one: {patroni: {superuser_password: !file nowhere}}}}, ", 1), says: "nowhere"},
		{name: "no hosts after limit", inventory: sound, args: []string{"--limit", "all:!one"}, says: "limit"},
		{name: "unknown host in limit", inventory: sound, args: []string{"-l", "tow"}, says: "tow"},
		{name: "unknown tag", inventory: sound, args: []string{"--tags", "nosuch"}, says: "nosuch"},
		{name: "unknown flag", inventory: sound, args: []string{"--nosuch"}, says: "nosuch"},
		{name: "unknown role", inventory: sound, playbook: "- hosts: all\n  roles: [patrony]\n", says: "patrony"},
		{name: "unknown action", inventory: sound, playbook: "- hosts: all\n  roles: [{role: etcd, action: explode}]\n", says: "explode"},
		{name: "unknown play key", inventory: sound, playbook: "- hosts: all\n  rolls: [os]\n", says: "rolls"},
		{name: "empty playbook", inventory: sound, playbook: " ", says: "play.yml"},
		{name: "a value with a newline", inventory: strings.Replace(sound, "name: bad", `name: "bad\n$(reboot)"`, 1), says: "name"},
		{name: "a value with a leading dash", inventory: strings.Replace(sound, "name: bad", `name: "-rf"`, 1), says: "name"},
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

// TestBadFiles gives paths that are not what they should be.
func TestBadFiles(t *testing.T) {
	dir := t.TempDir()
	inventory := filepath.Join(dir, "inventory.yml")
	harness.WriteFile(t, inventory, sound)
	cases := map[string][]string{
		"no such inventory":         {"site.yml", "-i", filepath.Join(dir, "nowhere.yml")},
		"no such playbook":          {"nowhere.yml", "-i", inventory},
		"a folder for a playbook":   {dir, "-i", inventory},
		"no such private key":       {"site.yml", "-i", inventory, "--private-key", filepath.Join(dir, "nokey")},
		"two playbooks, one absent": {"site.yml", "nowhere.yml", "-i", inventory},
	}
	for name, args := range cases {
		t.Run(name, func(t *testing.T) { harness.Run(t, args...).Want(t, harness.ExitBadInput) })
	}
}

// TestUnreachable dials a port where nobody listens.
func TestUnreachable(t *testing.T) {
	t.Parallel()
	inventory := filepath.Join(t.TempDir(), "inventory.yml")
	harness.WriteFile(t, inventory, sound)
	r := harness.Run(t, "site.yml", "-i", inventory).Want(t, harness.ExitUnreachable).WantOutput(t, "127.0.0.1")
	harness.CheckBudget(t, "giving up a host", r.Took, 30*time.Second)
}
