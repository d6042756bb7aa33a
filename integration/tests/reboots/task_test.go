//go:build integration

package reboots

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// rebootingPlay reboots db1 in an include within a rescue, and again in a handler, while db2 waits for it.
const rebootingPlay = `
- hosts: all
  become: true
  vars: {secret: !file secrets/app}
  tasks:
    - {set_fact: {kept: "{{ secret | upper }}", trace: []}, changed_when: true, notify: all}
    - block: [{fail: }]
      rescue: [{include_tasks: round.yml, loop: [a, b, c], when: not trace}]
      always: [{set_fact: {trace: "{{ trace + ['always'] }}"}}]
  handlers:
    - {listen: all, set_fact: {trace: "{{ trace + ['before'] }}"}}
    - {listen: all, reboot: {test_command: test ! -e /run/c}, register: last, when: inventory_hostname == 'db1'}
    - {listen: all, set_fact: {trace: "{{ trace + ['after'] }}"}}
  post_tasks:
    - debug: {msg: "{{ kept }}"}
    - assert:
        that:
          - hostvars.db1.trace | join(' ') == 'a b c always before after'
          - hostvars.db1.last.rebooted and ansible_os_family == 'Debian'
`

const rebootingRound = `
- set_fact: {trace: "{{ trace + [item] }}"}
- {reboot: {reboot_timeout: "{{ patience | default(120) }}"}, when: item == 'b' and inventory_hostname == 'db1'}
- {command: "touch /run/{{ item }}", delegate_to: db1, run_once: true}
`

func TestRebootTask(t *testing.T) {
	t.Parallel()
	m := startMachines(t, "reboot-task", "db1", "db2")
	harness.Must(t, m.Describe(t.Context(), harness.Binary(t),
		"all:\n  hosts:\n    db1: {ansible_host: 10.0.0.11}\n    db2: {ansible_host: 10.0.0.12}\n"))
	playbook := m.Dir + "/tasks.yml"
	harness.WriteFile(t, playbook, rebootingPlay)
	harness.WriteFile(t, m.Dir+"/round.yml", rebootingRound)
	harness.WriteFile(t, m.Dir+"/secrets/app", "classified")

	m.run(t, playbook, "--check").Want(t, harness.ExitWouldChange)
	m.wantShutdowns(t)
	if r := m.run(t, playbook).Want(t, 0); strings.Contains(r.Stdout, "CLASSIFIED") {
		t.Error("a secret is shown after the reboot")
	}
	m.wantShutdowns(t, "db1", "db1")

	m.failNext.Store(true)
	m.run(t, playbook, "-l", "db1", "-e", "patience=10").Want(t, harness.ExitUnreachable).
		WantMentions(t, "db1 is not back 10s after")
}
