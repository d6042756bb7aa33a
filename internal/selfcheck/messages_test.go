package selfcheck_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner/control"
	"github.com/pgrun/pgrun/runner/worker"
)

// collectMessages performs every part of a run that needs no host, and returns the warnings and errors without
// excerpts.
func collectMessages(t *testing.T, inventoryText, play string, extra ...string) []string {
	t.Helper()
	t.Chdir(t.TempDir())
	name := "site.yml"
	files := map[string]string{"inventory.yml": inventoryText}
	if play != "" {
		name = "play.yml"
		files[name] = strings.TrimPrefix(play, "empty")
	}
	for path, text := range files {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return collectFileMessages(t, "inventory.yml", name, extra...)
}

// collectFileMessages is like collectMessages, for existing files.
func collectFileMessages(t *testing.T, source, name string, extra ...string) []string {
	t.Helper()
	problems := &config.Problems{}
	hosts := inventory.Load([]string{source}, extra, problems)
	_, err := control.Prepare(t.Context(), control.Options{
		Self: worker.Hook(roles.Registry()), Registry: roles.Registry(), Inventory: hosts, Problems: problems,
		Playbook: playbooks.Load(name, hosts.Files, problems), ListOnly: true,
	})
	var lines []string
	for _, warning := range problems.Warnings() {
		lines = append(lines, "warning: "+warning.String())
	}
	for line := range strings.Lines(fmt.Sprint(err)) {
		if line = strings.TrimSuffix(line, "\n"); !strings.HasPrefix(line, " ") {
			lines = append(lines, line)
		}
	}
	return lines
}

const validInventory = `all:
  vars:
    ansible_user: admin
    cluster: {name: orders, postgres_version: 17, networks: [10.0.0.0/16]}
    patroni:
      rto: norm
      superuser_password: !env P
      replication_password: !env P
      rewind_password: !env P
      restapi_password: !env P
  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12}
    db3: {ansible_host: 10.0.0.13}
    lb1: {ansible_host: 10.0.0.20}
  children:
    etcd:
      hosts: {"db[1:3]": {}}
    postgres:
      hosts: {"db[1:3]": {}}
      vars:
        postgres:
          databases: [{name: app, owner: app}]
          roles: [{name: app, password: !env P}]
    balancers:
      hosts: {lb1: {}}
      vars:
        haproxy: {statistics_password: !env P}
`

// A mistake is reported once, with its position and a suggested fix, and without follow-on errors.
func TestMistakesInInventories(t *testing.T) {
	if got := collectMessages(t, validInventory, ""); len(got) != 1 || got[0] != "<nil>" {
		t.Fatalf("the sound inventory: %q", got)
	}
	for _, c := range []struct{ old, new, want string }{
		{"    patroni:", "    patronni:",
			`inventory.yml:5:5: unknown variable "patronni" (did you mean "patroni"?)`},
		{"postgres_version: 17", "postgres_version: 9.6",
			"inventory.yml:4:47: cluster.postgres_version: a whole number is expected, not the number 9.6: write one such as 17, the default"},
		{"    postgres:\n      hosts", "    postgresql:\n      hosts",
			`inventory.yml:19:5: no role uses the group "postgresql" (did you mean "postgres"?): its host db1 is not in postgres`},
		{"    etcd:", "    etdc:",
			`inventory.yml:17:5: no role uses the group "etdc" (did you mean "etcd"?): its host db1 is not in etcd`},
		{"    balancers:", "    haproxy:",
			`warning: inventory.yml:25:5: no role uses the group "haproxy" (did you mean "balancers"?)`},
		{"  children:\n", "  children:\n    db3:\n",
			"inventory.yml:17:5: db3 is a host (inventory.yml:14:5), but is listed here as an empty group: write it below " +
				"\"hosts\", not below \"children\""},
		{"owner: app", "owner: apps",
			`warning: inventory.yml:23:42: postgres.databases[0].owner: postgres.roles has no "apps" (did you mean "app"?): the cluster must have this role already`},
		{"postgres_version: 17", "postgres_version: 9",
			"inventory.yml:4:47: cluster.postgres_version: PostgreSQL 9 is not supported: choose 15 to 19"},
		{"    etcd:\n      hosts: {\"db[1:3]\": {}}\n", "    etcd:\n      hosts: {\"db[1:3]\": {}}\n    db4: {ansible_host: 10.0.0.14}\n",
			`inventory.yml:19:11: all.children.db4: unknown key "ansible_host": db4 is a group here: write a host below ` +
				`"hosts", and the variables of a group below "vars"`},
		{"  hosts:\n    db1", "  host:\n    db1",
			`inventory.yml:11:3: all: unknown key "host" (did you mean "hosts"?): variables belong below "vars"`},
		{"      hosts: {lb1: {}}\n      vars:\n        haproxy: {stat", "      hosts: {lb1: {}}\n      haproxy: {stat",
			`inventory.yml:27:7: all.children.balancers: unknown key "haproxy" (known: children, hosts, vars): variables ` +
				`belong below "vars"`},
		{"db2: {ansible_host", "db2: {ansible_hots",
			`inventory.yml:13:11: unknown connection variable "ansible_hots" (did you mean "ansible_host"?)`},
		{"ansible_user: admin", "ansible_user: {{ user }}",
			"inventory.yml:3:20: a value that begins with {{ needs quotes: \"{{ name }}\""},
		{"rto: norm", `rto: "{{ rto }}"`,
			`inventory.yml:6:12: patroni.rto: "rto" is undefined: define it in the inventory or with -e, ` +
				`or write !unsafe "..." if the braces are meant as text`},
		{"etcd:\n      hosts: {\"db[1:3]\"", "etcd:\n      hosts: {\"db[3:1]\"",
			`inventory.yml:18:15: all.children.etcd.hosts: "db[3:1]": a range must begin with the smaller value`},
		{"databases: [{name: app, owner: app}]", "databases: [app]",
			`inventory.yml:23:23: postgres.databases[0]: a mapping (key: value) is expected, not the string "app": write ` +
				`{name: app}`},
		{"  children:\n    etcd:\n      hosts: {\"db[1:3]\": {}}\n", "  etcd:\n    hosts: {\"db[1:3]\": {}}\n  children:\n",
			`inventory.yml:16:3: all: unknown key "etcd" (a group?): groups belong below "children"`},
		{"    db1: {ansible_host: 10.0.0.11}\n    db2: {ansible_host: 10.0.0.12}\n    db3: {ansible_host: 10.0.0.13}\n    lb1: {ansible_host: 10.0.0.20}\n", "    - db1: {ansible_host: 10.0.0.11}\n    - db2: {ansible_host: 10.0.0.12}\n",
			`inventory.yml:12:5: all.hosts: a mapping is expected: write each name as a key ("db1:", not "- db1"), with ` +
				`its settings below it`},
		{"    db1: {ansible_host: 10.0.0.11}\n    db2: {ansible_host: 10.0.0.12}\n    db3: {ansible_host: 10.0.0.13}\n    lb1: {ansible_host: 10.0.0.20}\n", "    - db1 ansible_host=10.0.0.11\n    - db2\n",
			`inventory.yml:12:5: all.hosts: a mapping is expected: write each name as a key ("db1:", not "- db1"), with ` +
				`its settings below it`},
		{"rto: norm", "rto: soon",
			`inventory.yml:6:12: patroni.rto: "soon" is not a preset; use "fast", "norm", "safe" or "wide"`},
		{"db2: {ansible_host", "db2: {patroni: {rto: fast}, ansible_host",
			`inventory.yml:13:21: patroni: the timing, lag, slots and synchronous mode differ from those of db1. ` +
				`All members share them, so every new leader would apply its own values. ` +
				`Set them in one place for all hosts of the cluster`},
		{"rto: norm", "rto: “norm”",
			`inventory.yml:6:12: patroni.rto: the string "“norm”" has typographic quotes, which YAML does not recognize: ` +
				`write " or '`},
		{"    ansible_user: admin", "    preflight: {min_memory_mb: 2GB}\n    ansible_user: admin",
			`inventory.yml:3:32: preflight.min_memory_mb: a whole number is expected, not the string "2GB": write 2048, ` +
				`the unit is MB`},
		{"{statistics_password:", "{stats_password:",
			`inventory.yml:28:19: haproxy: unknown key "stats_password" (did you mean "statistics_password"?)`},
		{"{statistics_password: !env P}", "{statistics_password: !env P, maxconn: 3}",
			"inventory.yml:28:48: haproxy: unknown key \"maxconn\": `pgrun role haproxy` lists its keys"},
		{"password: !env P}]", "password: !env}]",
			"inventory.yml:24:41: a tag takes a space and a value after it: !env NAME, !file path, !command [argv]; quote a value that begins with ! or &"},
		{"[{name: app, owner: app}]", "[{name:orders, owner: app}]",
			"inventory.yml:23:24: postgres.databases[0]: a space is missing after the colon: write name: orders"},
		{"rto: norm", "rto:norm",
			"inventory.yml:6:10: a space is missing after this colon"},
		{"superuser_password: !env P", "superuser_password: !secret superuser",
			"inventory.yml:7:27: an unknown tag: the known tags are !env NAME, !file path, !command [argv], " +
				"!ssm NAME and !secretsmanager NAME, which fetch secrets, and !unsafe; quote a value that begins with !"},
	} {
		if !strings.Contains(validInventory, c.old) {
			t.Fatalf("nothing is replaced: %q", c.old)
		}
		checkMessages(t, c.new, collectMessages(t, strings.Replace(validInventory, c.old, c.new, 1), ""), c.want)
	}
}

func checkMessages(t *testing.T, mistake string, got []string, want string) {
	t.Helper()
	if strings.HasPrefix(want, "warning: ") && len(got) == 2 && got[1] == "<nil>" {
		got = got[:1] // there are no errors
	}
	if len(got) != 1 || got[0] != want {
		t.Errorf("%s\n got %s\nwant %s", mistake, strings.Join(got, "\n     "), want)
	}
}

func TestFilesThatAreNotInventories(t *testing.T) {
	for text, want := range map[string]string{
		"the hosts are db1 and db2\n": "inventory.yml:1:1: is plain text, not a YAML inventory (all: {hosts: {db1: ...}}) " +
			"or an INI one; other files do not belong in an inventory directory",

		"": "inventory.yml: is empty: an inventory is a mapping of groups, " +
			"all: {hosts: ..., children: ..., vars: ...}; pgrun init writes one to begin with",
	} {
		checkMessages(t, text, collectMessages(t, text, "- {hosts: all, roles: [os]}\n"), want)
	}
	checkMessages(t, "a name with a typo", collectFileMessages(t, "inventry.yml", "site.yml"),
		"inventry.yml: there is no such file (did you mean inventory.yml?)")
	checkMessages(t, "-e", collectMessages(t, validInventory, "", "{patroni:{rto: fast}}"),
		"-e:1:9: a space is missing after this colon")
}

func TestMistakesInPlaybooks(t *testing.T) {
	for play, want := range map[string]string{
		"- hosts: all\n  role: os\n":   `play.yml:2:3: unknown key "role" (did you mean "roles"?)`,
		"- host: all\n  roles: [os]\n": `play.yml:1:3: unknown key "host" (did you mean "hosts"?)`,
		"- name: x\n  roles: [os]\n":   `play.yml:1:3: the play has no hosts; write "hosts: all" or another pattern`,
		"- hosts: databases\n  roles: [os]\n": "" +
			`play.yml:1:10: hosts: pattern "databases": no host or group is called "databases" (groups: all, ` +
			`etcd, postgres, balancers)`,
		"- hosts all\n  roles: [os]\n": "" +
			`play.yml:1:3: a key without a colon: write "name: value", or "name:" followed by indented lines`,
		"- include_tasks: x.yml\n": "play.yml:1:3: include_tasks: is a task: move it under \"tasks\"",
		"empty": "" +
			`play.yml: is empty: a playbook is a list of plays, each "- hosts: etcd" with "roles: [...]" below it`,
		"- hosts: all\n  roles:\n    - {name: os}\n": "" +
			`play.yml:3:8: roles[0].name: write "role: NAME": the key for a role's name is "role"`,
		"- hosts: all\n  roles: [os]\n- include: x.yml\n": "play.yml:3:3: include: write import_playbook: FILE, as an entry of its own",
		"- ansible.builtin.include_tasks: x.yml\n": "play.yml:1:3: ansible.builtin.include_tasks: " +
			"is a task: move it under \"tasks\"",
		"- hosts: \"{{ target }}\"\n  roles: [os]\n": `play.yml:1:10: hosts: "target" is undefined ` +
			"while the playbook is read: only -e and the play's variables are available here",
		"- hosts: {{ target }}\n  roles: [os]\n": "play.yml:1:11: a value that begins with {{ " +
			"needs quotes: \"{{ name }}\"",
		"- hosts: all\n  tasks:\n  - debog: {msg: x}\n": `play.yml:3:5: pgrun has no module or keyword "debog" ` +
			`(did you mean "debug"?)`,
	} {
		checkMessages(t, play, collectMessages(t, validInventory, play), want)
	}
}

// The sections of groups without hosts are checked too.
func TestSectionsWithoutHosts(t *testing.T) {
	got := collectMessages(t, "all:\n  vars:\n    patroni: {ttll: 30}\n    cluster: {nam: x}\n", "")
	want := []string{`inventory.yml:3:15: patroni: unknown key "ttll" (did you mean "ttl"?)`, `inventory.yml:4:15: cluster: unknown key "nam" (did you mean "name"?)`}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("%s", strings.Join(got, "\n"))
	}
}

// A missing value is reported along with other problems, unless one of them explains it.
func TestMissingValuesAreReported(t *testing.T) {
	text := strings.Replace(validInventory, "{statistics_password: !env P}", "{}", 1)
	got := collectMessages(t, strings.Replace(text, "rto: norm", "rot: norm", 1), "")
	if len(got) != 2 || !strings.Contains(got[0], `patroni: unknown key "rot"`) || !strings.Contains(got[1], "haproxy.statistics_password: is missing") {
		t.Errorf("%s", strings.Join(got, "\n"))
	}
}

// The output is limited to about two screens.
func TestManyProblemsAreCounted(t *testing.T) {
	hosts := ""
	for i := range 1000 {
		hosts += fmt.Sprintf("    h%d: {ansible_host: 10.1.%d.%d, patroni: {tll%d: 1}}\n", i, i/200, i%200+1, i)
	}
	text := strings.Replace(validInventory, "postgres:\n      hosts: {", "postgres:\n      hosts: {\"h[0:999]\": {}, ", 1)
	got := collectMessages(t, strings.Replace(text, "  hosts:\n", "  hosts:\n"+hosts, 1), "")
	if len(got) != 21 || got[20] != "and 980 more, which are shown once these are solved" {
		t.Errorf("%d lines, the last: %s", len(got), got[len(got)-1])
	}
}
