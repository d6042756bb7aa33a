// Package playbooks parses plays and holds the built-in playbooks.
//
// A playbook is a list of plays in Ansible's form:
//
//   - name: etcd
//     hosts: etcd                        # a pattern, or a list of patterns
//     any_errors_fatal: true             # one failed host ends the run
//     serial: [1, "30%"]                 # hosts at a time: number, percent, or a list of both
//     tags: [etcd]
//     roles:
//   - etcd                           # brings the role's hosts to their described state
//   - {role: os, tags: [kernel]}
//   - hosts: etcd
//     roles: [{role: etcd, action: restart}]
//   - import_playbook: balancers.yml     # relative to this file
//
// An entry without a role, such as {action: ready}, is a phase. It runs that action for every role that has it, in role
// order and on each role's hosts. {action: apply} applies all roles. A phase must be the only entry in its play.
//
// An action that runs one host at a time must also be the only entry in its play, because pgrun inspects the hosts and
// chooses their order for that one action. Anything before or after the action needs its own play. The play's serial,
// if set, must be 1.
//
// A play may also have Ansible tasks, handlers and role directories; see docs/ansible.md.
//
// If all hosts in a batch of a serial play fail, the run ends.
//
// A playbook name without a directory refers to the built-in playbook of that name, unless such a file exists in the
// working directory. The same applies to import_playbook. Ansible features that pgrun does not support are reported as
// problems, with their position and the reason.
package playbooks
