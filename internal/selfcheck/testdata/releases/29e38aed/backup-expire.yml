# Deletes backups now, by label or down to a count.
# Give set or keep_full. --check shows which backups go, and which moments can no
# longer be restored. The last full backup of a repository is never deleted.
#
# Interrupts: nothing
# Deletes: these backups, those that depend on them, and the WAL that only they need
# Example: pgrun backup-expire.yml -e keep_full=2 --check
# Example: pgrun backup-expire.yml -e keep_full=2 -e consent=orders
# Manual: docs/backups.md#delete-backups
# Purpose: Back up and restore

- name: check that the backups can go
  hosts: all
  roles: [{role: pgbackrest, action: expirable, with: [set, keep_full, repository]}]
- name: delete backups
  hosts: all
  roles: [{role: pgbackrest, action: expire, with: [set, keep_full, repository]}]
