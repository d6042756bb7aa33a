# Aborts an interrupted restore.
# A copy or replay that still runs is stopped.
# All members start with the data that they had, and Patroni chooses the leader.
# That works until the restore has replaced the data. If the host that restored
# is lost for good, take it out of the inventory first: then it works even later.
#
# Interrupts: nothing that the restore has not stopped
# Deletes: the restored copy; if a lost host was already the leader on it, all writes to it. without=archive may
#   lose a lost host's last commits
# Example: pgrun restore-undo.yml
# Manual: docs/restores.md#an-interrupted-restore
# Purpose: Back up and restore

- name: the former data is in its place
  hosts: postgres # runs even if a host is unreachable, to explain what to do
  roles: [{role: pgbackrest, action: undo, with: [without]}]
- name: the first member starts
  hosts: postgres
  roles: [{role: pgbackrest, action: lead-again}]
- name: the other members start
  hosts: postgres
  roles: [{role: pgbackrest, action: rejoin}]
- name: the restored data is deleted
  hosts: postgres
  roles: [{role: pgbackrest, action: forget-restore}]
