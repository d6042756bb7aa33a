# Removes a cluster's services, data and keys.
# With --check it only lists them. It is refused while clients are connected. To
# resume an interrupted run, repeat the command.
#
# Interrupts: all clients, for good
# Deletes: all databases, etcd's data, keys and certificates; with backups=delete, the backups too
# Example: pgrun destroy.yml --check
# Example: pgrun destroy.yml
# Manual: docs/maintenance.md#destroy
# Purpose: Build and change

- name: check the hosts
  hosts: all
  any_errors_fatal: true
  roles: [{role: cluster, action: destroy-check, with: [force]}]
- name: check for sessions
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: destroy-check}]
- name: check the repositories
  hosts: all
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: destroy-check}]
- name: list what is removed
  hosts: all
  any_errors_fatal: true
  roles: [{role: cluster, action: destroy-begin, with: [backups]}]
- name: stop timers and monitoring
  hosts: all
  any_errors_fatal: true
  roles: [{role: cluster, action: destroy-schedule}]
- name: stop Patroni and PostgreSQL
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: destroy-members}]
- name: stop the followers of etcd
  hosts: etcd
  any_errors_fatal: true
  roles: [{role: etcd, action: stop-follower}]
- name: stop the other services
  hosts: all
  any_errors_fatal: true
  roles: [{role: cluster, action: destroy-services}]
- name: backups # title: keep or delete the backups
  hosts: all
  serial: 1 # several hosts reach the same bucket or directory
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: destroy-backups}]
- name: delete data, keys and state
  hosts: all
  any_errors_fatal: true
  roles: [{role: cluster, action: destroy-files}]
- name: release the hosts
  hosts: all
  any_errors_fatal: true
  roles: [{role: cluster, action: destroy-close}]
