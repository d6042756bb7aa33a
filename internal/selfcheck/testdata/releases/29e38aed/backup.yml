# Takes a backup now, and waits for it.
# Timers take backups by themselves too. The run fails if the backup does. After
# ^C the backup continues.
#
# Interrupts: nothing
# Deletes: the backups that the retention no longer keeps
# Example: pgrun backup.yml -e type=full
# Manual: docs/backups.md#schedule
# Purpose: Back up and restore

- name: backup
  hosts: all
  roles: [{role: pgbackrest, action: backup, with: [type]}]
