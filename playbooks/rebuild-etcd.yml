# Builds a new etcd after its data is lost or damaged.
# It stops all members, and makes the one with the newest WAL the leader. etcd's
# old data is set aside. The run is refused while etcd has a quorum and knows the
# cluster. To resume an interrupted run, repeat the command.
#
# Interrupts: all clients, until the leader has started again
# Deletes: the rows of unlogged tables; with without, the commits that only those hosts have
# Example: pgrun rebuild-etcd.yml
# Example: pgrun rebuild-etcd.yml -e without=db3
# Manual: docs/lost-quorum.md#rebuild-etcd
# Purpose: Recover, and change region

- name: check that etcd is lost
  hosts: all
  any_errors_fatal: true
  roles: [{action: rebuild-check, with: [without]}]
- name: keep Patroni from starting
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: rebuild-block}]
- name: stop the primary
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: rebuild-stop-primary}]
- name: stop the replicas
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: rebuild-stop-replicas}]
- name: set etcd's data aside
  hosts: etcd
  any_errors_fatal: true
  roles: [{role: etcd, action: rebuild-set-aside}]
- name: create a new etcd
  hosts: etcd
  any_errors_fatal: true
  roles: [{role: etcd, action: rebuild-bootstrap}]
- name: read the end of each member's WAL
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: rebuild-survey}]
- name: start the member with the newest WAL
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: rebuild-start-leader}]
- name: start the other members
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: rebuild-start-replicas}]
- name: wait for the replicas
  hosts: postgres
  roles: [{role: patroni, action: rebuild-close}]
