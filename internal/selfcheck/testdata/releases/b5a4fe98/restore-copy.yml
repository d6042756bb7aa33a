# Makes a copy of the cluster as it was at a moment, on the backup host, to take single tables from:
# pgrun restore-copy.yml -e time=2026-11-21T14:05Z
# In place of time: latest=true, xid, lsn, name (a restore point) or set (a backup). The cluster
# serves on, and keeps its data. At its end the run tells how to bring a table back from the copy,
# which runs until pgrun restore-copy.yml -e end=true deletes it.
- name: the archive has all WAL
  hosts: postgres
  roles: [{role: pgbackrest, action: copyable}]
- name: a copy beside the cluster
  hosts: all
  roles: [{role: pgbackrest, action: copy, with: [time, latest, xid, lsn, name, set, timeline, end]}]
