# Stops a whole cluster, without a failover.
# All WAL is archived first. The cluster stays stopped, also after reboots, until
# start.yml. To resume an interrupted run, repeat the command.
#
# Interrupts: all clients, backups and monitoring, until start.yml
# Deletes: nothing
# Example: pgrun stop.yml
# Manual: docs/maintenance.md#stop
# Purpose: Build and change

- name: check the hosts
  hosts: all
  any_errors_fatal: true
  roles: [{role: cluster, action: stop-check, with: [force]}]
- name: check the leader and its archive
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: stop-check}]
- name: stop timers and monitoring
  hosts: all
  any_errors_fatal: true
  roles: [{role: cluster, action: stop-begin}]
- name: pause Patroni
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: stop-pause}]
- name: stop the leader
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: stop-leader}]
- name: stop the replicas
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: stop-members}]
- name: stop the followers of etcd
  hosts: etcd
  any_errors_fatal: true
  roles: [{role: etcd, action: stop-follower}]
- name: stop the other services
  hosts: all
  any_errors_fatal: true
  roles: [{role: cluster, action: stop-services}]
