# Starts a stopped cluster, with the same leader.
# It undoes stop.yml, also one that was interrupted. Hosts that cannot be reached
# stay stopped: run it again when they are back.
#
# Interrupts: nothing
# Deletes: nothing; with force, the rows of unlogged tables, and commits that the new leader lacks
# Example: pgrun start.yml
# Manual: docs/maintenance.md#start
# Purpose: Build and change

- name: check the hosts
  hosts: all
  any_errors_fatal: true
  roles: [{role: cluster, action: start-check, with: [force]}]
- name: start etcd and the repositories
  hosts: all
  any_errors_fatal: true
  roles: [{role: cluster, action: start-begin}]
- name: start the leader
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: start-leader}]
- name: start the replicas
  hosts: postgres
  roles: [{role: patroni, action: start-members}]
- name: start poolers and balancers
  hosts: all
  roles: [{role: cluster, action: start-services}]
- name: start timers and monitoring
  hosts: all
  roles: [{role: cluster, action: start-close}]
- name: a client can write # title: check that a client can write
  hosts: postgres
  roles: [{role: patroni, action: prove}]
