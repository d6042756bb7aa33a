package control

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

// verdictOf plans site.yml, and returns its errors, or else its warnings.
func (l *taskLab) verdictOf() string {
	_, err := l.plan(nil)
	if err != nil {
		return "error: " + strings.ReplaceAll(err.Error(), l.dir+"/", "")
	}
	return "warnings: " + strings.ReplaceAll(fmt.Sprint(l.warnings), l.dir+"/", "")
}

func TestAnUnsupportedTaskIsAnErrorIfItSurelyRuns(t *testing.T) {
	const refused, warned = "error: ", "a host that reaches this will fail"
	for task, want := range map[string]string{
		"- {nope: , loop: '{{ items }}'}":                          refused,
		"- {nope: , when: n == 2}":                                 refused,
		"- {nope: , loop: [1, 2], when: item == 2}":                refused,
		"- {include_tasks: nope.yml, loop: [1], when: n > 0}":      refused,
		"- {nope: , loop: []}":                                     warned,
		"- {nope: , loop: [1, 2], when: item == 3}":                warned,
		"- {nope: , loop: '{{ ansible_mounts }}'}":                 warned,
		"- {nope: , when: ansible_os_family == 'RedHat'}":          warned,
		"- {block: [{nope: , when: n == 2}], rescue: [{ping: }]}":  warned,
		"- meta: end_host\n- {nope: , loop: [1]}":                  warned,
		"- set_fact: {items: []}\n- {nope: , loop: '{{ items }}'}": warned,
	} {
		l := newTaskLab(t, "site.yml", onAll(task), "group_vars/all.yml", "items: [1]", "nope.yml", "- nope:")
		if got := l.verdictOf(); !strings.Contains(got, want) || strings.HasPrefix(got, refused) != (want == refused) {
			t.Errorf("%s: %s", task, got)
		}
	}
}

func TestALackingFactGetsAWarning(t *testing.T) {
	for task, want := range map[string]string{
		"- {ping: , when: ansible_lvm is defined}":                            "4:20: pgrun lacks",
		"- {ping: , when: \"'lvm' in ansible_facts\"}":                        "fact ansible_lvm,",
		"- debug: {msg: '{{ disks }}'}":                                       "all.yml:1:8: pgrun lacks Ansible's fact",
		"- template: {src: t.j2, dest: x}":                                    "t.j2: pgrun lacks",
		"- debug: {var: 'hostvars[inventory_hostname].ansible_devices'}":      "fact ansible_devices,",
		"- debug: {var: hostvars.a.ansible_facts.selinux.type}":               "fact ansible_selinux.type,",
		"- debug: {var: ansible_eth0.speed}":                                  "fact ansible_eth0.speed,",
		"- debug: {var: 'ansible_facts[nic].speed'}":                          ".speed,",
		"- debug: {var: \"ansible_facts.get('devices')\"}":                    "fact ansible_devices,",
		"- debug: {var: 'ansible_systemd.features ~ ansible_python.version'}": "warnings: []",
		"- debug: {var: 'ansible_facts[nic].mtu ~ app.devices ~ app.speed'}":  "warnings: []",
		"- {debug: {var: ansible_lvm}, vars: {ansible_lvm: {}}}":              "warnings: []",
		"- {debug: {var: ansible_lvm}, when: n > 3}":                          "warnings: []",
	} {
		l := newTaskLab(t, "site.yml", onAll(task), "group_vars/all.yml", "disks: '{{ ansible_facts.devices }}'",
			"templates/t.j2", "{{ ansible_facts['python'].type }}")
		if got := l.verdictOf(); !strings.Contains(got, want) {
			t.Errorf("%s: %s", task, got)
		}
	}
}

func TestAPluginThatPgrunReplacesGetsAWarning(t *testing.T) {
	const filters = "OPTIONS = {'default': 1}\nclass FilterModule:\n  def filters(self):\n    return "
	for _, c := range [][3]string{
		{"roles/r/filter_plugins/f.py", filters + "{'own': own, \"split\": split}", `f.py: pgrun runs no Python`},
		{"roles/r/filter_plugins/f.py", filters + "dict(own=own, split=split)", `its own filter "split"`},
		{"roles/r/filter_plugins/f.py", filters + "OPTIONS", `its own filter "default"`},
		{"roles/r/filter_plugins/f.py", filters + "{'own': own}", "warnings: []"},
		{"roles/r/test_plugins/t.py", "def tests(self):\n  return {'version': v}", `its own test "version"`},
		{"roles/r/library/getent.py", "", `its own module "getent"`},
		{"roles/r/library/own.py", "", "warnings: []"},
		{"roles/r/library/getent.md", "", "warnings: []"},
		{"action_plugins/copy.py", "", `its own module "copy"`},
		{"lookup_plugins/env.py", "", `its own lookup "env"`},
		{"collections/ansible_collections/a/b/plugins/modules/user.py", "", `its own module "user"`},
		{"library/other.py", "", "pgrun runs no Python, and so not the module library/other.py"},
	} {
		task := "- ping:"
		if c[0] == "library/other.py" {
			task = "- other:"
		}
		l := newTaskLab(t, "site.yml", "- {hosts: a, roles: [r, a.b.c]}", "roles/r/tasks/main.yml", task,
			"collections/ansible_collections/a/b/roles/c/tasks/main.yml", "- ping:", c[0], c[1])
		if got := l.verdictOf(); !strings.Contains(got, c[2]) {
			t.Errorf("%s with %s: %s", c[0], c[1], got)
		}
	}
}

const argumentSpecs = `argument_specs:
  main:
    options:
      size: {type: int, description: "{{ is not | rendered }}"}
      key: {}
      checksum: {type: int}
      server: {type: dict, options: {name: {required: true}, zone: {required: true}}}
      files:
        type: list
        elements: dict
        options: {state: {choices: [present, absent]}, secret: {}}
  other:
    options: {needed: {required: true}}
`

func newSpecLab(t *testing.T, play string, files ...string) *taskLab {
	t.Helper()
	return newTaskLab(t, append([]string{
		"site.yml", "- {hosts: a, gather_facts: false, " + play + "}", "roles/r/meta/argument_specs.yml", argumentSpecs,
		"roles/r/defaults/main.yml", "size: 1\nserver: {name: s, zone: z}\nchecksum: \"{{ lookup('url', 'x') }}\"",
		"roles/r/tasks/main.yml", "- debug: {msg: '{{ size }} {{ server.name }}'}", "roles/r/tasks/other.yml", "- ping:",
		"roles/old/meta/main.yml", "argument_specs: {main: {options: {needed: {required: true}}}}",
	}, files...)...)
}

func TestArgumentsAreCheckedBeforeTheRun(t *testing.T) {
	for play, want := range map[string]string{
		"roles: [r]": "warnings: []",
		"roles: [r], vars: {files: [{state: presnt, secret: !env NONE}]}": "error: site.yml:1:70: files[0].state " +
			"must be one of present, absent (argument spec roles/r/meta/argument_specs.yml:3:5)",
		"roles: [{role: r, size: '{{ n }}x'}]":               "size must be of type int",
		"roles: [{role: r, files: [{stat: absent}]}]":        `files[0].stat is not an option (did you mean "state"?)`,
		"roles: [{role: r, sise: 1}]":                        `has no option "sise" (did you mean "size"?)`,
		"roles: [{role: r, vars: {sise: 1}}]":                "warnings: []",
		"roles: [old]":                                       "needed is required",
		"roles: [{role: old, when: n == 2}]":                 "warnings: []",
		"roles: [{role: old, when: ansible_fips}]":           "a host that reaches this will fail: needed is required",
		"pre_tasks: [{set_fact: {needed: 1}}], roles: [old]": "warnings: []",

		"tasks: [{import_role: {name: r, tasks_from: other}}]":                         "needed is required",
		"tasks: [{include_role: {name: old, rolespec_validate: false}}]":               "warnings: []",
		"tasks: [{include_role: {name: r}, vars: {size: '{{ item }}'}, loop: [1, x]}]": "size must be of type int",
	} {
		if got := newSpecLab(t, play).verdictOf(); !strings.Contains(got, want) {
			t.Errorf("%s: %s", play, got)
		}
	}
}

func TestArgumentsAreCheckedOnTheHost(t *testing.T) {
	const echo = "pre_tasks: [{command: echo 5, register: r}], "
	for play, want := range map[string]string{
		echo + "roles: [{role: r, size: '{{ r.stdout }}'}]":    "5 s",
		echo + "roles: [{role: r, size: '{{ r.stdout }}x'}]":   "Validation of arguments failed:\nsize must be of type int",
		echo + "roles: [{role: r, files: 1, when: r.rc == 0}]": "files[0] must be of type dict",
		echo + "tasks: [{validate_argument_spec: {argument_spec: '{{ spec }}', provided_arguments: {p: '{{ r.rc }}'}}, " +
			"vars: {spec: {p: {choices: [1]}}}}]": "p must be one of 1",
	} {
		l := newSpecLab(t, play)
		if l.play(nil); !strings.HasSuffix(l.outputOf("a"), want) {
			t.Errorf("%s: %s", play, l.outputOf("a"))
		}
	}
}

func TestASpecBringsAHostNoVariable(t *testing.T) {
	l := newSpecLab(t, "roles: [r]", "secrets/key", "secret-key",
		"group_vars/all.yml", "key: !file ../secrets/key\nfiles: [{secret: plain-word}]")
	l.play(nil)
	bodies, _, _ := l.sentTo("a")
	if l.outputOf("a") != "1 s" || strings.Contains(bodies, "secret-key") || strings.Contains(bodies, "plain-word") {
		t.Errorf("%s; the host got %s", l.outputOf("a"), bodies)
	}
}

func TestTagsSeeTheVariablesOfTheirRole(t *testing.T) {
	l := newTaskLab(t, "site.yml", "- {hosts: a, gather_facts: false, roles: [one, two]}",
		"roles/one/tasks/main.yml", "- {include_role: {name: shared}, tags: always}",
		"roles/two/tasks/main.yml", "- {include_role: {name: shared}, tags: always}",
		"roles/shared/defaults/main.yml", "step: install", "roles/shared/tasks/main.yml",
		"- {debug: {msg: '{{ ansible_parent_role_names[0] }}'}, tags: '{{ ansible_parent_role_names[0] }}_{{ step }}'}")
	if l.play(func(o *Options) { o.Tags = []string{"two_install"} }); l.outputOf("a") != "two" {
		t.Error(l.outputOf("a"))
	}
}

func TestThrottleLetsOneHostRunAtATime(t *testing.T) {
	l := newTaskLab(t, "site.yml", onAll(`
- {shell: "echo {{ n }} >> DIR/log; sleep 0.1; echo {{ n }} >> DIR/log; [ {{ n }} != 1 ]", throttle: 1}
- {shell: "cat DIR/log | xargs", register: r}
- debug: msg={{ r.stdout }}`))
	if l.play(nil); l.outputOf("b") != "1 1 2 2 3 3" {
		t.Error(l.outputOf("b"))
	}
}

func TestAFailedProgramsOutputIsShownOnce(t *testing.T) {
	l := newTaskLab(t, "site.yml", "- {hosts: a, gather_facts: false, tasks: [{getent: {database: nosuch}}]}")
	l.play(nil)
	for _, e := range l.events {
		if e.Failure != nil && strings.Count(e.Failure.Error()+e.Failure.Output, "Unknown database") == 1 {
			return
		}
	}
	t.Error(l.outputOf("a"))
}

func TestTasksForOtherSystemsGetNoWarning(t *testing.T) {
	const silent, warned, hosts = "warnings: []", "a host that reaches this will fail", "[dbs]\na ansible_host=10.0.0.1\n"
	for _, c := range [][3]string{
		{"- {yum: , when: ansible_pkg_mgr == 'yum'}", hosts, silent},
		{"- {yum: , when: \"ansible_facts['os_family'] == 'RedHat' and ansible_fips\"}", hosts, silent},
		{"- {block: [{yum: }], when: \"ansible_distribution in ['CentOS', 'Fedora']\"}", hosts, silent},
		{"- {include_tasks: yum.yml, when: ansible_facts.os_family != 'Debian'}", hosts, silent},
		{"- {yum: , when: ansible_distribution == 'Ubuntu'}", hosts, "this will fail on Ubuntu: "},
		{"- {yum: , when: ansible_pkg_mgr == 'yum' or ansible_fips}", hosts, warned},
		{"- {yum: , when: ansible_facts.fips is defined}", hosts, warned},
		{"- {yum: , when: ansible_pkg_mgr == 'yum'}", hosts + "[web]\nb\n", warned},
	} {
		l := newTaskLab(t, "site.yml", onAll(c[0]), "hosts", c[1], "yum.yml", "- yum:")
		l.more = runner.Registry{{Name: "db", Group: "dbs", New: func() runner.Role { return &clusterSection{} }}}
		if got := l.verdictOf(); !strings.Contains(got, c[2]) {
			t.Errorf("%s: %s", c[0], got)
		}
	}
}
