# Rolls an import back to its source.
# After the switchover, the rows that were written meanwhile go back too. It
# leaves nothing of pgrun on the source. The new cluster keeps its copy, and
# stays closed to clients. To resume an interrupted run, repeat the command.
# It first verifies all tables, unless ignore=checksums is given.
#
# Interrupts: after the switchover, all sessions, and writes for some seconds
# Deletes: with ignore=rows, the writes since the switchover; with recopy, the source's tables that differ
# Example: pgrun import-undo.yml --check
# Example: pgrun import-undo.yml
# Manual: docs/import.md#rollback
# Purpose: Upgrade

- name: what is in the way # title: check that the source can take over
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: import-undoable, with: [keyless, recopy, accept, ignore]}]
- name: the source takes over # title: switch back to the source
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: import-undo}]
- name: close the ports
  hosts: all
  roles: [{action: import-route}]
- name: remove the replication
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: import-clean}]
