# Makes a copy of the cluster at a point in time, on the backup host, for recovering single tables:
# pgrun restore-copy.yml -e time=2026-11-21T14:05Z
# In place of time: latest=true, xid, lsn, name (a restore point) or set (a backup). The cluster
# keeps running, and keeps its data. At the end, the run shows how to recover a table from the copy,
# which runs until pgrun restore-copy.yml -e end=true deletes it.
- name: the archive has all WAL
  hosts: postgres
  roles: [{role: pgbackrest, action: copyable}]
- name: a copy beside the cluster
  hosts: all
  roles: [{role: pgbackrest, action: copy, with: [time, latest, xid, lsn, name, set, timeline, end]}]
