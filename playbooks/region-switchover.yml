# Swaps a standby cluster and its source, as planned.
# The standby cluster is promoted, and the source becomes its standby. A source
# that pgrun does not manage must be stopped first, and needs checkpoint, from
# pg_controldata. If data would be lost, a script needs consent too. To resume an
# interrupted run, repeat the command.
#
# Interrupts: all sessions, and writes until the promotion
# Deletes: only what patroni.lose_unlogged and patroni.lose_slots name
# Example: pgrun region-switchover.yml -e to=milan
# Manual: docs/regions.md#switchover
# Purpose: Recover, and change region

- name: check the health of both clusters
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: region-switchable, with: [checkpoint, ignore]}]
- name: the switchover begins # title: begin the switchover
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: region-prepare}]
- name: the source stops # title: stop the source
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: region-demote}]
- name: the standby is promoted # title: promote the standby cluster
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: region-promote}]
- name: route clients to the new primary
  hosts: balancers
  roles: [{role: haproxy, action: region-route}]
- name: the former source follows # title: make the former source a standby
  hosts: postgres
  any_errors_fatal: true
  roles:
    - {role: patroni, action: region-follow}
    - {role: patroni, action: region-close}
# pgrun's own roles, slots, and a backup of the promoted cluster.
- import_playbook: site.yml
- name: verify the promotion
  hosts: postgres
  roles: [{role: patroni, action: region-verify}]
