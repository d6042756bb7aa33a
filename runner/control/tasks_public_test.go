package control

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

func TestACheckTellsWhatWillRunOnTheSupportedSystems(t *testing.T) {
	const (
		member, other = "[dbs]\na ansible_host=10.0.0.1\n", "[web]\na\n"
		will, may     = "this will fail on Debian and Ubuntu: ",
			`reaches this will fail: pgrun has no module or keyword "acl"`
		wont, debian = "(no host with Debian or Ubuntu reaches it in this run)", "when: ansible_os_family == 'Debian'"
		byFamily     = "- include_tasks: '{{ ansible_facts.os_family }}.yml'"
	)
	for _, c := range []struct{ tasks, hosts, want string }{
		{"- setup:\n- {acl: , " + debian + "}", member, "error: site.yml:5:6: pgrun has no module"},
		{"- {acl: , " + debian + "}", member, will},
		{"- {acl: , " + debian + "}", other, "site.yml:4:6: " + will},
		{"- {acl: , when: ansible_facts.os_family == 'RedHat'}", other, wont},
		{"- {acl: , when: false}", member, wont},
		{"- {acl: , when: [ansible_system == 'Linux', ansible_fips]}", member, may},
		{"- {acl: , loop: [Debian], when: ansible_distribution == item}", member, "this will fail on Debian: "},
		{"- {acl: , loop: '{{ ansible_mounts }}', " + debian + "}", member, may},
		{"- {block: [{acl: , " + debian + "}], rescue: [{ping: }]}", member, may},
		{"- {meta: end_host, when: ansible_pkg_mgr != 'apt'}\n- acl:", other, will},
		{"- {meta: end_host, when: ansible_fips}\n- acl:", member, may},
		{"- {include_tasks: Debian.yml, " + debian + "}", other, will},
		{"- {include_tasks: Debian.yml, when: ansible_fips}", member, may},
		{byFamily, other, "warnings: [tasks/Debian.yml:1:3: " + will},
		{byFamily, other, "other systems " + wont + "]"},
		{"- setup:\n" + byFamily, member, "error: tasks/Debian.yml:1:3: "},
		{"- {yum: , when: false}\n- {acl: , when: ansible_fips}\n- {acl: , " + debian + "}", other,
			"warnings: [site.yml:6:6: " + will},
		{"- {template: {src: t.j2, dest: x}, " + debian + "}", other, will + `pgrun has no filter "nope"`},
	} {
		l := newTaskLab(t, "site.yml", onAll(c.tasks), "hosts", c.hosts, "tasks/Debian.yml", "- acl:",
			"tasks/Alpine.yml", "- apk:", "t.j2", "{{ 1 | nope }}")
		l.more = runner.Registry{{Name: "db", Group: "dbs", New: func() runner.Role { return &clusterSection{} }}}
		got := l.verdictOf()
		if !strings.Contains(got, c.want) || strings.Contains(got, "did you mean") ||
			c.want == may && strings.Contains(got, wont) {
			t.Errorf("%s on %q: %s", c.tasks, c.hosts, got)
		}
	}
}

func TestWhatNeverTakesEffectIsNoFault(t *testing.T) {
	const silent, warned, refused = "warnings: []", "a host that reaches this will fail", "error: "
	const echo = "- {command: echo, register: r}\n"
	for _, c := range []struct{ tasks, verdict, output string }{
		{"- ping: {disablerepo: '{{ nothing | default(omit) }}'}", silent, ""},
		{"- ping: disablerepo={{ repos }}", silent, ""},
		{"- {ping: {disablerepo: '{{ item.x | default(omit) }}'}, loop: [{}]}", silent, ""},
		{echo + "- ping: {disablerepo: '{{ r.x | default(omit) }}'}", warned, ""},
		{echo + "- ping: {disablerepo: '{{ r.rc | default(omit) }}'}", warned, `has no parameter "disablerepo"`},
		{echo + "- ping: {disablerepo: '{{ r.rc }}'}", refused, ""},
		{"- ping: {disablerepo: '{{ n | default(omit) }}'}", refused, ""},
		{"- {ping: , notify: none, when: false}", silent, ""},
		{"- {ping: , notify: none, changed_when: false}", silent, ""},
		{"- {block: [{ping: , when: n > 3}], notify: none}", silent, ""},
		{"- {block: [{ping: }], notify: none}", refused, ""},
		{echo + "- {ping: , notify: none, when: r.rc == 0}", warned, ""},
		{"- {ping: , notify: none, changed_when: n == 1}", warned, `the play has no handler "none"`},
	} {
		l := newTaskLab(t, "site.yml", onAll(c.tasks), "group_vars/all.yml", "repos: '{{ nothing | default(omit) }}'")
		if got := l.verdictOf(); !strings.Contains(got, c.verdict) {
			t.Errorf("%s: %s", c.tasks, got)
		} else if c.verdict != refused {
			if l.play(nil); !strings.Contains(l.outputOf("a"), c.output) || c.output == "" && l.outputOf("a") != "" {
				t.Errorf("%s: %s", c.tasks, l.outputOf("a"))
			}
		}
	}
}
