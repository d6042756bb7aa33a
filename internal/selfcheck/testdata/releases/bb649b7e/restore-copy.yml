# Runs an earlier state aside, to get back tables.
# It restores a copy on the backup host, while the cluster keeps its data. Give
# one target: time, latest, xid, lsn or name; or only set. The run then shows how
# to bring a table back. The copy runs until you delete it with end. After ^C its
# restore continues, and the same command joins it.
#
# Interrupts: nothing
# Deletes: with end, the copy
# Example: pgrun restore-copy.yml -e time=2026-11-21T14:05Z
# Example: pgrun restore-copy.yml -e end=true
# Manual: docs/restores.md#get-back-a-dropped-table
# Purpose: Back up and restore

- name: the archive has all WAL
  hosts: postgres
  roles: [{role: pgbackrest, action: copyable}]
- name: a copy beside the cluster
  hosts: all
  roles: [{role: pgbackrest, action: copy, with: [time, latest, xid, lsn, name, set, timeline, end]}]
