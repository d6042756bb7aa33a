# Lets an imported cluster take over from its source.
# It bars the application at the source, brings the last rows and the sequences,
# starts a replication back, and lets clients in. With finish, it later ends that
# replication. To resume an interrupted run, repeat the command. If the source
# is gone for good, ignore=source opens the copy as it is.
#
# Interrupts: all sessions on the source, and writes for some seconds
# Deletes: with finish or ignore=source, the possibility of a rollback; with recopy, the copy's tables that differ
# Example: pgrun import-switchover.yml --check
# Example: pgrun import-switchover.yml
# Example: pgrun import-switchover.yml -e finish=true
# Manual: docs/import.md#the-switchover
# Purpose: Upgrade

- name: what is in the way # title: check that the cluster can take over
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: import-switchable, with: [finish, keyless, recopy, accept, ignore]}]
- name: the cluster takes over # title: switch over to the cluster
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: import-switch}]
- name: open the ports
  hosts: all
  roles: [{action: import-route}]
- name: stop following the source
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: import-clean}]
